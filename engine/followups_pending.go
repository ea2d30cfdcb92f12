package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A follow-up task (a handler) runs after another task's change. Runs leave three kinds of note on the hosts, linked by a
// Token:
//
//   - a change: a task has changed something;
//   - an item completion: a follow-up has run for one for_each item;
//   - a finish: at the end of a run, a follow-up had nothing left to do on a host, possibly because it was skipped.
//
// This file decides from them whether a follow-up is pending on a host. The first rule that fits applies:
//
//  1. A task of a built-in runbook is pending as long as the change is noted, because such a runbook runs only as a whole.
//  2. A follow-up with a finish is not pending, unless it uses the result of a pending one.
//  3. A rescue task is not pending by itself if the body of its block has follow-ups. In "restart, and on failure restore the
//     old file", the restore runs only if the restart is repeated and fails.
//  4. Otherwise it is pending if it has an item without a completion, and whose condition may hold.
//
// The notes of rules 2 and 4 are outdated if the follow-up's group (its block or called runbook) has begun again since: in
// "stop, convert, start", a second stop needs a second start.

// isItemCompletion tells an item completion from a finish. d.completions holds both.
func isItemCompletion(note followup.Note) bool { return note.FinishedTask == "" }

// markPendingHosts records the hosts on which a follow-up may run, and on which of them it is pending.
func (d *dueFollowUps) markPendingHosts(n *node) {
	assumed := d.assumedScope(n) // No task has run yet, so the results are assumed from the notes.
	d.hostsByTask[n] = lists.Filter(d.book.possibleHosts(n, assumed), func(host string) bool { return len(d.changesFor(n, host)) > 0 })
	if n.runsForAllHosts() {
		d.hostsByTask[n] = []string{onAllHosts}
	}
	for _, host := range d.hostsByTask[n] {
		if n.isSelectedForRun() && (host == onAllHosts || d.book.followUps.limitAllows(host)) {
			d.markIfPending(followUpOn{n, host}, assumed)
		}
	}
}

func (d *dueFollowUps) markIfPending(f followUpOn, assumed Scope) {
	changes := d.changesFor(f.node, f.host)
	for _, change := range changes {
		if f.node.isInBuiltInFollowUpOf(d.book.byPath(change.Step)) { // rule 1
			d.pending[f] = true
			d.repeated[f] = true // Its completed items run too.
			return
		}
	}
	notesOutdated := d.hasBlockRerunSince(f)
	if !notesOutdated && d.hasFinished(f, changes) && !d.usesPending(f) { // rule 2
		return
	}
	if d.rescuesFollowUp(f.node) { // rule 3
		return
	}
	s := d.scopeOn(f, assumed)
	s.Results = d.narrowResultsToHost(s.Results, changes, f.host)
	if d.mayHaveItemToRun(f, s, notesOutdated) { // rule 4
		d.pending[f] = true
	}
}

// hasFinished reports whether earlier runs have noted the follow-up as finished for each of the changes.
func (d *dueFollowUps) hasFinished(f followUpOn, changes []followup.Note) bool {
	for _, change := range changes {
		finishes := func(note followup.Note) bool { return !isItemCompletion(note) && note.Token == change.Token }
		if !slices.ContainsFunc(d.completions[f], finishes) {
			return false
		}
	}
	return true
}

// usesPending reports whether a follow-up uses the result of a pending one, whose failure may be why it was skipped.
func (d *dueFollowUps) usesPending(f followUpOn) bool {
	for other := range d.pending {
		if hostsOverlap(f.host, other.host) && slices.Contains(d.book.usersOf(other.node), f.node) {
			return true
		}
	}
	return false
}

// rescuesFollowUp reports whether n is a rescue task, and the body of its block has a follow-up of a noted change.
func (d *dueFollowUps) rescuesFollowUp(n *node) bool {
	return n.isRescueTask() && slices.ContainsFunc(d.book.nodes[:n.index], func(earlier *node) bool {
		return len(d.hostsByTask[earlier]) > 0 && n.cleansUpAfter(earlier)
	})
}

func (d *dueFollowUps) mayHaveItemToRun(f followUpOn, s Scope, notesOutdated bool) bool {
	items, known := d.book.evaluateDeclaredItems(f.node, s) // A task without for_each has one nil item.
	if !known {
		return true
	}
	for _, item := range items {
		s.Item = item
		holds, unknown, problems := d.book.followUps.declared[f.node].evaluateWhen(s)
		mayHold := holds || unknown != nil || problems.HasErrors()
		if mayHold && (notesOutdated || len(d.notCompleted(f, item)) > 0) {
			return true
		}
	}
	return false
}

// notCompleted lists the changes for which an item of a follow-up has no completion.
func (d *dueFollowUps) notCompleted(f followUpOn, item *Item) []followup.Note {
	completedTokens := map[string]bool{}
	for _, note := range d.completions[followUpOn{f.node, f.node.hostKey(f.host)}] {
		if isItemCompletion(note) && coversItem(note, item) {
			completedTokens[note.Token] = true
		}
	}
	return lists.Filter(d.changesFor(f.node, f.host), func(change followup.Note) bool { return !completedTokens[change.Token] })
}

// hasBlockRerunSince reports whether an earlier task of a follow-up's block, other than a read, has run again since the
// follow-up last ended. The notes of a later process have a higher Sequence.
func (d *dueFollowUps) hasBlockRerunSince(f followUpOn) bool {
	last := 0
	for _, note := range slices.Concat(d.completions[f], d.completions[followUpOn{f.node, onAllHosts}]) {
		last = max(last, note.Sequence)
	}
	isLater := func(note followup.Note) bool { return isItemCompletion(note) && note.Sequence > last }
	for _, earlier := range d.book.nodes[:f.node.index] {
		for _, host := range d.hostsByTask[earlier] {
			ranAgain := hostsOverlap(host, f.host) && slices.ContainsFunc(d.completions[followUpOn{earlier, host}], isLater)
			if ranAgain && f.node.sharesGroupWith(earlier) && !d.book.onlyReads(earlier) {
				return true
			}
		}
	}
	return false
}
