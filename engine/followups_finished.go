package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/sourcegraph/conc/iter"
)

// A follow-up is a task whose condition tests whether another task, its source, has made a change. So that a failed run does not
// lose its follow-ups, each host stores two kinds of followup.Note:
//
//	a change note    "the task config has changed a file"; later runs then treat config as changed too
//	a finished note  "the follow-up reload has dealt with that change"; reload then no longer sees the change
//
// A follow-up that runs writes its own finished note. But a follow-up may have nothing to do, for example because its condition
// also requires a variable that is false. This file writes the finished notes for such follow-ups, at the end of a run.

// recordFinishedFollowUps groups the change notes by their token, which identifies one execution of a source, and writes the
// finished notes for each group. The groups in completedTokens need none, because all their follow-ups have succeeded.
func (r *run) recordFinishedFollowUps(ctx context.Context, completedTokens []string) {
	changesByToken := map[string][]followup.Note{}
	for _, change := range r.b.followUps.allChanges() {
		if !slices.Contains(completedTokens, change.Token) {
			changesByToken[change.Token] = append(changesByToken[change.Token], change)
		}
	}
	if len(changesByToken) == 0 {
		return
	}
	hosts := slices.Sorted(maps.Keys(r.b.byName))
	inParallel := iter.Iterator[string]{MaxGoroutines: r.e.cfg.Parallelism}
	inParallel.ForEach(hosts, func(host *string) { r.writeFinishedNotes(ctx, *host, changesByToken) })
}

func (r *run) writeFinishedNotes(ctx context.Context, host string, changesByToken map[string][]followup.Note) {
	var notes []followup.Note
	for _, token := range slices.Sorted(maps.Keys(changesByToken)) {
		notes = append(notes, r.finishedFollowUps(changesByToken[token], host)...)
	}
	if len(notes) == 0 {
		return
	}
	if _, err := r.runIfConnected(ctx, host, followup.Write(notes...)); err != nil {
		text := "cannot record the finished follow-up tasks, so a later apply may repeat them: " + err.Error()
		r.e.tell(ctx, noStep, host, event.Warning{Text: text})
	}
}

// finishedFollowUps takes the change notes of one token, and returns the finished notes to write on one host.
func (r *run) finishedFollowUps(changes []followup.Note, host string) (notes []followup.Note) {
	anyChange := changes[0]
	source := r.b.byPath(anyChange.Step)
	if source == nil || !source.isWhollySelected() { // The source is gone, or an option such as --tags excludes some of it.
		return nil
	}
	for _, followUp := range r.b.followUps.followers[anyChange.Step] {
		if followUp == source { // A task with an after hook is listed as its own follow-up, but gets no such note.
			continue
		}
		wasIncluded := followUp.isWhollySelected() && followUp.includes(host)
		if wasIncluded && r.followUpSawChanges(followUp, source, changes, host) && r.followUpEndedWell(followUp, host) {
			note := anyChange.Finish(followUp.task.Path, followUp.followUpHost(host))
			note.Sequence = r.b.followUps.lastSequence + 1 // This orders it after all notes of earlier processes.
			notes = append(notes, note)
		}
	}
	return notes
}

// followUpSawChanges reports whether the follow-up's condition could see all changes that concern it. If it could not, the
// follow-up may have been skipped for that reason alone, and must stay pending.
func (r *run) followUpSawChanges(followUp, source *node, changes []followup.Note, host string) bool {
	for _, change := range changes {
		if followUp.isConcernedByChange(source, change, host) && !r.wasChangeVisible(source, change) {
			return false
		}
	}
	return true
}

// wasChangeVisible reports whether this run has certainly shown a change note to the follow-ups. That requires that the source
// has succeeded, and that --limit includes the change.
func (r *run) wasChangeVisible(source *node, change followup.Note) bool {
	// change.Host is empty for a cluster-wide task, and may be a host that the source no longer has. So success on all of the
	// source's present hosts counts too.
	sourceSucceeded := r.hasSucceededOn(source, change.Host) || r.hasSucceededEverywhere(source)
	return sourceSucceeded && change.Within(r.e.cfg.Limit)
}

// followUpEndedWell reports whether follow-up n has succeeded, was skipped, or has a failure that does not matter.
func (r *run) followUpEndedWell(n *node, host string) bool {
	succeeded := r.hasSucceededOn(n, host)
	if n.runsForAllHosts() {
		succeeded = r.hasSucceededEverywhere(n)
	}
	return succeeded || r.blockIgnoredFailure(n, host)
}

// blockIgnoredFailure reports whether the failure of follow-up n was ignored, and another task of its block or called runbook has
// made a change. Suppose that a block has three follow-ups: "stop" (n), "convert" and "start". The failure of "stop" is ignored,
// and "convert" changes a service's data. Later runs must not repeat the block only because "stop" has failed.
// If the block has changed nothing, there is nothing to protect, and "stop" stays pending.
func (r *run) blockIgnoredFailure(n *node, host string) bool {
	if o := r.records[n.index].outcomeOf(host); o == nil || o.handled != event.Ignored {
		return false
	}
	return slices.ContainsFunc(r.b.nodes, func(other *node) bool {
		o := r.records[other.index].outcomeOf(host)
		return o != nil && o.status == event.Changed && n.sharesGroupWith(other)
	})
}
