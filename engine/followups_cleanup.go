package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sourcegraph/conc/iter"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// Before a change that needs a follow-up task (a handler), a run writes a note on the host, so that a later run can catch up
// on the follow-up. At the end of a run, this file removes the notes that have served their purpose. For the other notes, it
// records which follow-ups have finished. All notes of one task and process share a random token.

// clearFollowUpNotes removes the notes of changes whose follow-ups are complete.
func (r *run) clearFollowUpNotes(ctx context.Context) {
	tokens, tokensByHost := r.completedTokens(), r.b.followUps.tokensByHost
	r.recordFinishedFollowUps(ctx, tokens)
	hosts := slices.DeleteFunc(slices.Sorted(maps.Keys(tokensByHost)), func(host string) bool {
		return !slices.ContainsFunc(tokensByHost[host], func(token string) bool { return slices.Contains(tokens, token) })
	})
	// Remove the changes from all hosts before any completion, or the follow-ups would become pending again.
	for _, ending := range []string{followup.ChangesSuffix, followup.CompletionsSuffix} {
		_, err := iter.Mapper[string, bool]{MaxGoroutines: r.e.cfg.Parallelism}.MapErr(hosts, func(host *string) (bool, error) {
			asked, err := r.runIfConnected(ctx, *host, followup.Remove(ending, tokens))
			if !asked {
				err = fmt.Errorf("%s is not connected", *host)
			}
			return asked, err
		})
		if err != nil {
			r.e.tell(ctx, "", "", event.Warning{Text: "cannot remove the records of completed follow-up tasks (the next apply tries again): " + err.Error()})
			return
		}
	}
}

// completedTokens returns the tokens whose notes can be removed, because the task and all its follow-ups have
// succeeded.
func (r *run) completedTokens() []string {
	followUps := r.b.followUps
	followUps.mu.Lock()
	defer followUps.mu.Unlock()
	return append(r.tokensFollowedUp(), r.orphanedTokens()...)
}

// tokensFollowedUp returns the tokens of the changes that need no more work. The caller holds followUps.mu.
func (r *run) tokensFollowedUp() (tokens []string) {
	followUps := r.b.followUps
	checked := map[string]bool{}
	for _, change := range slices.Concat(followUps.earlier, followUps.own) {
		source := r.b.byPath(change.Step)
		if source == nil || checked[change.Token] || !change.Within(r.e.cfg.Limit) {
			continue
		}
		checked[change.Token] = true
		isUnfinished := func(n *node) bool {
			// The task that made the change may be excluded from this run, unless it has an after hook to run.
			isExcludedSource := n == source && n.left != "" && n.task.After == nil
			return !r.hasSucceeded(n) && !isExcludedSource
		}
		involved := append(r.b.withDependents(followUps.followers[change.Step]), source)
		if !slices.ContainsFunc(involved, isUnfinished) {
			tokens = append(tokens, change.Token)
		}
	}
	return tokens
}

// orphanedTokens returns the tokens that have completions but no change, because a run was interrupted while it removed
// their notes. The caller holds followUps.mu.
func (r *run) orphanedTokens() (tokens []string) {
	if len(r.e.cfg.Limit) > 0 || slices.ContainsFunc(r.b.hosts, r.e.links.failed) {
		return nil // a host that was not read may have a change
	}
	followUps := r.b.followUps
	for _, note := range followUps.completions {
		pending := slices.ContainsFunc(slices.Concat(followUps.earlier, followUps.own), func(change followup.Note) bool { return change.Token == note.Token })
		if source := r.b.byPath(note.Step); source != nil && source.left == "" && !pending {
			tokens = append(tokens, note.Token)
		}
	}
	return tokens
}

// hasSucceeded reports whether a task has succeeded on all of its hosts, with none of its items excluded.
func (r *run) hasSucceeded(n *node) bool {
	n.mu.Lock()
	hosts := n.hosts
	n.mu.Unlock()
	hostsUnknown := hosts == nil
	excludedByLimit := len(hosts) == 0 && len(r.e.cfg.Limit) > 0
	if !n.isWhollySelected() || hostsUnknown || excludedByLimit {
		return false
	}
	return !slices.ContainsFunc(hosts, func(host string) bool { return !r.hasSucceededOn(n, host) })
}

// isWhollySelected reports whether tags and the selection exclude neither the task nor any of its items.
func (n *node) isWhollySelected() bool { return n.left == "" && !n.narrowed }

func (r *run) hasSucceededOn(n *node, host string) bool {
	o := r.records[n.index].outcomeOf(host)
	return o != nil && !o.bypassed && severity[o.status] <= severity[event.Changed]
}

// recordFinishedFollowUps notes, for the changes that stay pending, which follow-ups have no work left on a host. A skipped
// task writes no completion, so the next run could not otherwise distinguish it from a task that was never reached.
func (r *run) recordFinishedFollowUps(ctx context.Context, completedTokens []string) {
	d := r.b.followUps
	byToken := map[string][]followup.Note{}
	for _, change := range slices.Concat(d.earlier, d.own) {
		if !slices.Contains(completedTokens, change.Token) {
			byToken[change.Token] = append(byToken[change.Token], change)
		}
	}
	if len(byToken) == 0 {
		return
	}
	iter.Iterator[string]{MaxGoroutines: r.e.cfg.Parallelism}.ForEach(slices.Sorted(maps.Keys(r.b.byName)), func(host *string) {
		var notes []followup.Note
		for _, token := range slices.Sorted(maps.Keys(byToken)) {
			notes = append(notes, r.finishedFollowUps(byToken[token], *host)...)
		}
		if len(notes) == 0 {
			return
		}
		if _, err := r.runIfConnected(ctx, *host, followup.Write(notes...)); err != nil {
			r.e.tell(ctx, "", *host, event.Warning{Text: "cannot record the finished follow-up tasks, so a later apply may repeat them: " + err.Error()})
		}
	})
}

// finishedFollowUps returns the notes of recordFinishedFollowUps for the changes of one token, and one host.
func (r *run) finishedFollowUps(changes []followup.Note, host string) (notes []followup.Note) {
	first := changes[0]
	source := r.b.byPath(first.Step)
	wasHidden := func(change followup.Note) bool { // a failure or --limit hid the change from the follow-up's condition
		succeeded := r.hasSucceededOn(source, change.Host) || r.hasSucceeded(source)
		return !succeeded || !change.Within(r.e.cfg.Limit)
	}
	if source == nil || !source.isWhollySelected() {
		return nil
	}
	for _, n := range r.b.followUps.followers[first.Step] {
		relevant := lists.Filter(changes, func(change followup.Note) bool { return n.seesChange(source, change, host) })
		ranWhole := n.isWhollySelected() && n.includes(host)
		if n == source || !ranWhole || slices.ContainsFunc(relevant, wasHidden) {
			continue
		}
		finished := r.hasSucceededOn(n, host)
		if n.runsForAllHosts() {
			finished = r.hasSucceeded(n)
		}
		if finished || r.blockIgnoredFailure(n, host) {
			note := first.Finish(n.task.Path, n.followUpHost(host))
			note.Sequence = r.b.followUps.sequence + 1
			notes = append(notes, note)
		}
	}
	return notes
}

// blockIgnoredFailure reports whether a block has made its changes despite an ignored failure of n. Such a failure must not
// make every later apply repeat the block.
func (r *run) blockIgnoredFailure(n *node, host string) bool {
	if o := r.records[n.index].outcomeOf(host); o == nil || o.handled != event.Ignored {
		return false
	}
	return slices.ContainsFunc(r.b.nodes, func(other *node) bool {
		o := r.records[other.index].outcomeOf(host)
		return o != nil && o.status == event.Changed && n.runsTogetherWith(other)
	})
}
