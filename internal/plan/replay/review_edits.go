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
// without making changes. r.described has every call that the edited script makes.

// reopenEditedSteps lets the completed steps run that now make other calls. Their finished calls are still replayed.
func (r *reviewer) reopenEditedSteps() {
	reopened := map[string]bool{}
	for r.cfg.Edited {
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
	removed := lists.Filter(r.calls, r.wasRemoved)
	edits := r.findEdits(dry)
	for _, c := range lists.Filter(r.calls, r.hasOtherSources) {
		removed = append(removed, c)
		edits[c] = c.address()
		r.addDecisions(c.decision(Sources, r.sources[c.address().digest()]))
	}
	if len(edits) == 0 {
		return
	}
	stoppedAt := lists.Filter(r.calls, func(c *pastCall) bool { return c.position > r.past.settledAt && !r.factsOf(c).Finished })
	if len(stoppedAt) == 0 {
		stoppedAt = r.calls[len(r.calls)-1:]
	}
	for _, old := range removed {
		at, edited := edits[old]
		if !edited {
			continue
		}
		r.described[old.address()] = r.described[at]
		facts := r.factsOf(old)
		facts.Edited = true
		facts.HostFinished = r.described[at].Command && (len(removed) > 1 || !r.touchesAny(old, stoppedAt))
		if resume.Decide(*facts, "").Action == resume.Ask {
			r.markPreparations(old)
		}
		if r.actionFor(old) == resume.Skip && at != old.address() {
			r.recordUnder(at, old)
		}
	}
	r.current = r.dryRunWith()
}

// hasOtherSources reports whether a source file of a finished task was edited after the stop.
func (r *reviewer) hasOtherSources(c *pastCall) bool {
	return r.isFinishedChange(c) && r.hasEditedSources(c)
}

func (r *reviewer) hasEditedSources(c *pastCall) bool {
	before, now := r.log.valueOf(c.sources), r.sources[c.address().digest()]
	return before != "" && now != "" && !identity.Equal(before, now)
}

// wasRemoved reports whether the edited script no longer makes a change that the run has begun.
func (r *reviewer) wasRemoved(c *pastCall) bool {
	_, stillMade := r.described[c.address()]
	failed := (c.Kind == Begun || c.Kind == Failure) && c.position > r.past.settledAt
	return r.cfg.Edited && !stillMade && (failed || r.isFinishedChange(c))
}

// markPreparations marks the earlier commands on the same machine as possible preparations for the edited call, so
// that the user is asked about them. It does so only if a later change may have ended their effect.
func (r *reviewer) markPreparations(edited *pastCall) {
	if !r.touchesAny(edited, lists.Filter(r.callsAfter(edited), r.isFinishedChange)) {
		return
	}
	for _, c := range r.calls {
		isAround := r.past.isInside(edited.Scope, r.past.stepAround(c.Scope))
		isCommand := r.isFinishedChange(c) && r.described[c.address()].Command
		if c.position < edited.position && isAround && isCommand && r.shareMachine(c, edited) {
			r.factsOf(c).MayHavePrepared = true
		}
	}
}

// findEdits maps each recorded change that the script no longer makes to the new change at the same position.
func (r *reviewer) findEdits(dry *dryRun) map[*pastCall]address {
	edits := map[*pastCall]address{}
	lastRecorded := map[string]int{} // by scope, the position of the last recorded change
	for _, v := range dry.visits {
		if c := r.past.calls[v.address]; c != nil {
			if c.Kind != Read {
				lastRecorded[v.scope] = c.position
			}
			continue
		}
		next := slices.IndexFunc(r.calls, func(c *pastCall) bool {
			return c.Scope == v.scope && c.position > lastRecorded[v.scope] && (r.isFinishedChange(c) || r.wasRemoved(c))
		})
		if !v.changes || next < 0 {
			continue
		}
		old, d := r.calls[next], r.described[v.address]
		if !r.wasRemoved(old) || !d.Machine.alters(old.On.machine()) {
			continue
		}
		lastRecorded[v.scope] = old.position
		edits[old] = v.address
	}
	return edits
}

// reviewAdditions puts finished work in doubt if an edit has inserted a change before it on the same machine. The new
// change may need that work, as a new file needs a restart.
func (r *reviewer) reviewAdditions(dry *dryRun) {
	if !r.cfg.Edited {
		return
	}
	replacements := slices.Collect(maps.Values(r.findEdits(dry)))
	retried := map[string]bool{} // by parallel item: from the first retry on, calls are new without an edit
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
		if r.described[v.address].Command && r.past.isInside(added.scope, r.past.stepAround(v.scope)) {
			r.factsOf(r.past.calls[v.address]).MayHavePrepared = true
		}
	}
}
