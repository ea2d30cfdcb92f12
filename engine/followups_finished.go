package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/sourcegraph/conc/iter"
)

// A change stays noted on the hosts until all of its follow-up tasks (handlers) have succeeded. A follow-up that is skipped
// leaves no note, so the next run could not distinguish it from one that was never reached. At its end, a run therefore notes
// a follow-up as finished on a host if:
//
//  1. the run included all of the follow-up and of its source, the task that made the change, and
//  2. the follow-up's condition could see the change, and
//  3. the follow-up has succeeded or was skipped, or its block has ignored its failure.
//
// A token identifies the changes of one source in one process.

// recordFinishedFollowUps writes those notes. completedTokens need none: all of their follow-ups have succeeded on all hosts,
// so their changes are about to be forgotten.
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

// finishedFollowUps returns the notes for the changes of one token, and one host.
func (r *run) finishedFollowUps(changes []followup.Note, host string) (notes []followup.Note) {
	first := changes[0]
	source := r.b.byPath(first.Step)
	if source == nil || !source.isWhollySelected() {
		return nil
	}
	for _, n := range r.b.followUps.followers[first.Step] {
		if n == source { // The source is listed for its after hook, which gets no such note.
			continue
		}
		wasIncluded := n.isWhollySelected() && n.includes(host)
		if wasIncluded && r.followUpSawChanges(n, source, changes, host) && r.followUpEndedWell(n, host) {
			note := first.Finish(n.task.Path, n.followUpHost(host))
			note.Sequence = r.b.followUps.lastSequence + 1 // after all notes of earlier processes
			notes = append(notes, note)
		}
	}
	return notes
}

// followUpSawChanges is point 2. A failure of the source or --limit can hide a change from the follow-up's condition.
func (r *run) followUpSawChanges(n, source *node, changes []followup.Note, host string) bool {
	for _, change := range changes {
		if !n.isConcernedByChange(source, change, host) {
			continue
		}
		// The second test is for a note that names no host, as that of a cluster-wide task, or a host that the source no longer has.
		sourceSucceeded := r.hasSucceededOn(source, change.Host) || r.hasSucceededEverywhere(source)
		if !sourceSucceeded || !change.Within(r.e.cfg.Limit) {
			return false
		}
	}
	return true
}

// followUpEndedWell is point 3. A skipped task counts as having succeeded.
func (r *run) followUpEndedWell(n *node, host string) bool {
	succeeded := r.hasSucceededOn(n, host)
	if n.runsForAllHosts() {
		succeeded = r.hasSucceededEverywhere(n)
	}
	return succeeded || r.blockIgnoredFailure(n, host)
}

// blockIgnoredFailure reports whether n has an ignored failure, and another task of its block or called runbook has made a
// change. In "stop (may fail), convert, start", the work is then done, and later applies must not repeat it for the sake of the
// stop.
func (r *run) blockIgnoredFailure(n *node, host string) bool {
	if o := r.records[n.index].outcomeOf(host); o == nil || o.handled != event.Ignored {
		return false
	}
	return slices.ContainsFunc(r.b.nodes, func(other *node) bool {
		o := r.records[other.index].outcomeOf(host)
		return o != nil && o.status == event.Changed && n.sharesGroupWith(other)
	})
}
