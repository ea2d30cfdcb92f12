package replay

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file handles the resume of a Lua runbook whose script was edited. It finds the finished changes that the edit
// affects, and notes facts about them from which resume.Decide chooses to repeat them or to ask.
//
// A call is identified by its arguments, so an edited call looks like one call removed and another added. To pair them,
// the recorded calls (r.calls) are compared with the calls ("visits") of a dry run, which executes the edited script
// without making changes. r.described has every call that the edited script makes, and r.current is the dry run with
// the decisions so far. A position is an index into the journal, and a scope is a step or an item of a parallel.

// reopenEditedSteps lets the completed steps run that now make other calls. Their finished calls are still replayed.
func (r *reviewer) reopenEditedSteps() {
	if !r.cfg.Edited {
		return
	}
	reopened := map[string]bool{}
	for { // a reopened step lets the next dry run go further, where more steps may differ
		before := len(reopened)
		for _, step := range r.current.diverged {
			if _, recorded := r.past.completedAt[step]; recorded && !reopened[step] {
				reopened[step] = true
				r.addDecisions(Entry{Kind: Reopened, Scope: step})
			}
		}
		if len(reopened) == before {
			return
		}
		r.current = r.dryRunWith()
	}
}

// reviewEdits records which finished changes were edited. An edit inside a loop also affects the machines and items
// that are already done.
func (r *reviewer) reviewEdits(dry *dryRun) {
	outdated := lists.Filter(r.calls, r.wasRemoved)
	replacements := r.findEdits(dry)
	for _, c := range lists.Filter(r.calls, r.hasOtherSources) {
		outdated = append(outdated, c)
		replacements[c] = c.address() // only a source file differs, so the call keeps its address
		r.addDecisions(c.decision(Sources, r.sources[c.address().digest()]))
	}
	if len(replacements) == 0 {
		return
	}
	stoppedAt := r.callsAtStop()
	for _, old := range outdated {
		replacement, isReplaced := replacements[old]
		if !isReplaced {
			continue // the call was deleted
		}
		r.described[old.address()] = r.described[replacement] // must come first: touchesAny takes the machine from it
		// A single edit on the machine where the run stopped is taken as the repair. Any other edited command may have
		// done its work already.
		isRepair := len(outdated) == 1 && r.touchesAny(old, stoppedAt)
		facts := r.factsOf(old)
		facts.Edited = true
		facts.HostFinished = r.described[replacement].Command && !isRepair
		if resume.Decide(*facts, noChoice).Action == resume.Ask {
			r.markPreparations(old)
		}
		if r.actionFor(old) == resume.Skip && replacement != old.address() {
			r.recordUnder(replacement, old) // without a record, the new call would run
		}
	}
	r.current = r.dryRunWith()
}

// callsAtStop returns the calls at which the run has stopped: the unfinished ones, or else the last call.
func (r *reviewer) callsAtStop() []*pastCall {
	unfinished := lists.Filter(r.calls, func(c *pastCall) bool { return r.past.isUnreviewed(c) && !r.factsOf(c).Finished })
	if len(unfinished) == 0 {
		return r.calls[len(r.calls)-1:]
	}
	return unfinished
}

// hasOtherSources reports whether a source file of a finished task was edited after the stop.
func (r *reviewer) hasOtherSources(c *pastCall) bool {
	return r.isFinishedChange(c) && r.hasEditedSources(c)
}

// hasEditedSources compares the digests of a task's source files at the stop and now. An unknown digest is "".
func (r *reviewer) hasEditedSources(c *pastCall) bool {
	before, now := r.log.valueOf(c.sources), r.sources[c.address().digest()]
	return before != "" && now != "" && !identity.Equal(before, now)
}

// wasRemoved reports whether the edited script no longer makes a change that the run has begun.
func (r *reviewer) wasRemoved(c *pastCall) bool {
	_, stillMade := r.described[c.address()]
	failed := !c.isFinished() && r.past.isUnreviewed(c)
	return r.cfg.Edited && !stillMade && (failed || r.isFinishedChange(c))
}

// markPreparations marks the earlier commands on the same machine as possible preparations for the edited call, so
// that the user is asked about them. It does so only if a later change may have ended their effect.
// For example, in "mount, copy, unmount", an edited copy needs the mount again.
func (r *reviewer) markPreparations(edited *pastCall) {
	if !r.touchesAny(edited, lists.Filter(r.callsAfter(edited), r.isFinishedChange)) {
		return
	}
	for _, c := range r.calls {
		isEarlierCommand := c.position < edited.position && r.isFinishedChange(c) && r.described[c.address()].Command
		if isEarlierCommand && r.past.isInStepOf(edited.Scope, c.Scope) && r.shareMachine(c, edited) {
			r.factsOf(c).MayHavePrepared = true
		}
	}
}

// findEdits maps each recorded change that the script no longer makes to the new change that takes its place. Like a
// diff, it walks through both sequences: if the record has A B C and the dry run has A X C, then X replaces B.
func (r *reviewer) findEdits(dry *dryRun) map[*pastCall]address {
	edits := map[*pastCall]address{}
	matchedUpTo := map[string]int{} // by scope, the position that the walk has reached in the record
	for _, v := range dry.visits {
		if unedited := r.past.calls[v.address]; unedited != nil {
			if unedited.Kind != Read {
				matchedUpTo[v.scope] = unedited.position
			}
			continue
		}
		if !v.changes {
			continue
		}
		old := r.nextRecordedChange(v.scope, matchedUpTo[v.scope])
		if old == nil || !r.wasRemoved(old) {
			continue // the new change was inserted, and replaces nothing
		}
		if sameMachine := r.described[v.address].Machine.alters(old.On.machine()); sameMachine {
			matchedUpTo[v.scope] = old.position
			edits[old] = v.address
		}
	}
	return edits
}

// nextRecordedChange returns a scope's first finished or removed change after a position, or nil.
func (r *reviewer) nextRecordedChange(scope string, after int) *pastCall {
	return lists.First(r.calls, func(c *pastCall) bool {
		return c.Scope == scope && c.position > after && (r.isFinishedChange(c) || r.wasRemoved(c))
	})
}

// reviewAdditions puts finished work in doubt if an edit has inserted a change before it on the same machine. The new
// change may need that work, as a new file needs a restart.
func (r *reviewer) reviewAdditions(dry *dryRun) {
	if !r.cfg.Edited {
		return
	}
	replacements := slices.Collect(maps.Values(r.findEdits(dry)))
	// Once a call runs again, its new result may lead to new calls, which are not insertions. Each item of a parallel
	// reaches that point on its own.
	retried := map[string]bool{}
	for i, v := range dry.visits {
		item := r.past.itemAround(v.scope)
		switch {
		case r.past.calls[v.address] != nil:
			retried[item] = retried[item] || !v.replayed
		case slices.Contains(replacements, v.address):
			retried[item] = true
		case v.changes && !retried[item]:
			r.markWorkAround(v, dry.visits[:i], dry.visits[i+1:])
		}
	}
}

// markWorkAround puts the finished changes on the machine of an added call in doubt. Later changes may have to follow
// the added call again. If so, earlier commands may have prepared something that an added command needs.
func (r *reviewer) markWorkAround(added *visit, earlier, later []*visit) {
	isRelated := func(v *visit) bool {
		c := r.past.calls[v.address]
		if c == nil {
			return false // a new call, or new content for a file that the user chose to keep
		}
		return v.replayed && r.isFinishedChange(c) && r.described[added.address].Machine.alters(r.machineOf(c))
	}
	followers := lists.Filter(later, isRelated)
	for _, v := range followers {
		r.factsOf(r.past.calls[v.address]).MayFollow = true
	}
	if len(followers) == 0 || !r.described[added.address].Command {
		return
	}
	for _, v := range lists.Filter(earlier, isRelated) {
		if r.described[v.address].Command && r.past.isInStepOf(added.scope, v.scope) {
			r.factsOf(r.past.calls[v.address]).MayHavePrepared = true
		}
	}
}
