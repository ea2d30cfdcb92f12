package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// Suppose that a run has changed a config file on two hosts, and has failed after restarting the service on the first. The
// restart is a follow-up task, and is still pending on the second host. This file lets the next run work that out from the notes
// that earlier runs have left on the hosts:
//
//   - A change says "the config file has changed". The other notes refer to it by its Token.
//   - An item completion says "the restart has succeeded", for one host and one for_each item.
//   - A finish says "when the run ended, the restart had nothing left to do on this host". A skipped task gets one too.
//
// The restart is pending on a host if it has no finish there, and one of its items has no completion and may meet its condition.
// A followUpOn is such a pair of a task (node) and a host. For a task that runs once for all hosts, the host is onAllHosts.

// markPendingHosts records the hosts on which the follow-up task n may run (d.hostsByTask), and on which of them it is
// pending (d.pending). Tasks and hosts that the command line excludes are never pending.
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
		// A built-in runbook runs only as a whole. As long as the change is noted, even its completed tasks run again.
		if f.node.isInBuiltInFollowUpOf(d.book.byPath(change.Step)) {
			d.pending[f] = true
			d.repeated[f] = true
			return
		}
	}
	if d.hasWorkLeft(f, changes, assumed) {
		d.pending[f] = true
	}
}

// hasWorkLeft reports whether the follow-up f still has to run for one of the changes.
func (d *dueFollowUps) hasWorkLeft(f followUpOn, changes []followup.Note, assumed Scope) bool {
	// In a block of "stop, convert, start", a second stop needs a second start, whatever the notes say about the first start.
	notesOutdated := d.hasGroupRerunSince(f)
	hasValidFinish := !notesOutdated && d.hasFinished(f, changes) && !d.usesPending(f)
	if hasValidFinish {
		return false
	}
	// In "restart, and on failure restore the old file", the restore runs only if the restart is repeated and fails.
	if d.rescuesFollowUp(f.node) {
		return false
	}
	// The condition decides the rest. It is evaluated with the results that the notes imply for this host.
	s := d.scopeOn(f, assumed)
	s.Results = d.narrowResultsToHost(s.Results, changes, f.host)
	return d.mayHaveItemToRun(f, s, notesOutdated)
}

// isItemCompletion tells an item completion from a finish. d.completions holds both.
func isItemCompletion(note followup.Note) bool { return note.FinishedTask == "" }

// hasGroupRerunSince reports whether an earlier task of a follow-up's group, other than a read, has run again since the follow-up
// last ended. A group is a block, a rolling block or a called runbook. The notes of a later process have a higher Sequence.
func (d *dueFollowUps) hasGroupRerunSince(f followUpOn) bool {
	lastEnded := 0
	for _, note := range slices.Concat(d.completions[f], d.completions[followUpOn{f.node, onAllHosts}]) {
		lastEnded = max(lastEnded, note.Sequence)
	}
	isLater := func(note followup.Note) bool { return isItemCompletion(note) && note.Sequence > lastEnded }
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

// hasFinished reports whether the follow-up has a finish for each of the changes.
func (d *dueFollowUps) hasFinished(f followUpOn, changes []followup.Note) bool {
	for _, change := range changes {
		finishes := func(note followup.Note) bool { return !isItemCompletion(note) && note.Token == change.Token }
		if !slices.ContainsFunc(d.completions[f], finishes) {
			return false
		}
	}
	return true
}

// usesPending reports whether f uses the result of a pending follow-up. Its finish does not count then, because f may have been
// skipped only because that follow-up had failed.
func (d *dueFollowUps) usesPending(f followUpOn) bool {
	for other := range d.pending {
		if hostsOverlap(f.host, other.host) && d.book.refersToResult(f.node, other.node) {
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

// mayHaveItemToRun looks for an item whose condition may hold, and that has no valid completion.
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
