package replay

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// If a Lua runbook fails and its undos run, a resume must repeat the work that they have reverted. readPast calls these
// methods to mark the recorded calls of that work, and to reopen its completed steps so that they run again.
//  1. An undo that the script has registered reverts every call from its registration until it runs.
//  2. An `always` undo, which also runs after a success, is only sure to revert the first change among those calls.
//     In "register unmount, mount, back up", it reverts the mount, but perhaps not the backup.
//  3. The undo of a task's temporary change reverts every call from that of the task until the undo runs.
//  4. If such an undo has not run, only the task's call is repeated, to check that the change is still in place.
//
// A position is an index into the recorded entries.

// trackUndo follows an undo, whose ID is e.Key, through the journal. pending has the positions of the registrations.
func (p *past) trackUndo(position int, e Entry, pending map[string]int) {
	registeredAt, isPending := pending[e.Key]
	switch e.Kind {
	case ScriptUndoAdded, TaskUndoAdded:
		if !isPending {
			pending[e.Key] = position
		}
	case UndoDropped:
		delete(pending, e.Key)
	case UndoRan:
		if isPending {
			p.applyUndo(registeredAt, position)
		}
		delete(pending, e.Key)
	default:
	}
}

// applyUndo marks the work that an undo has reverted: by rules 1 and 2 for a script's undo, and by rule 3 for a task's.
func (p *past) applyUndo(registeredAt, ranAt int) {
	if p.entries[registeredAt].Kind == ScriptUndoAdded {
		p.markCallsUndone(registeredAt, ranAt)
		p.reopenLaterSteps(registeredAt, ranAt)
		return
	}
	if begunAt, found := p.callOfTask(registeredAt); found {
		p.markCallsUndone(begunAt, ranAt)
		for _, step := range p.stepsAround(p.entries[begunAt].Scope) {
			p.reopened[step] = true
		}
	}
}

// markCallsUndone marks the calls from a position on as reverted by the undo that ran at ranAt. Each of them is to run again
// (invalidated), with the undo as the reason (undone). If a change is not surelyUndone, the resume may ask the user first.
func (p *past) markCallsUndone(from, ranAt int) {
	isAlwaysUndo := p.entries[from].Kind == ScriptUndoAdded && p.entries[ranAt].Value == AlwaysUndo
	afterFirstChange := false
	for _, c := range p.callAt[from:ranAt] {
		if c == nil {
			continue // the entry is not a call
		}
		c.invalidated = true
		c.undone = true
		mayHaveSurvived := isAlwaysUndo && afterFirstChange // rule 2
		if !mayHaveSurvived {
			c.surelyUndone = true
		}
		if c.Kind == ChangeDone && !c.isNotification() {
			afterFirstChange = true
		}
	}
}

// reopenLaterSteps reopens the steps that made changes between the registration of a script's undo and its run. The steps that
// enclose the registration do not count. For an `always` undo, the place of the first change decides:
//
//	register unmount, step(mount), step(back up)   reopens both steps
//	register unmount, mount, step(back up)         reopens none, because the undo belongs to the mount
func (p *past) reopenLaterSteps(registeredAt, ranAt int) {
	scope := p.entries[registeredAt].Scope
	enclosingSteps := p.stepsAround(scope)
	isAlwaysUndo := p.entries[ranAt].Value == AlwaysUndo
	changes := lists.Filter(p.entries[registeredAt:ranAt], func(e Entry) bool {
		return e.Kind == ChangeBegun && !e.isNotification() && p.isInside(e.Scope, scope)
	})
	for i, change := range changes {
		innerSteps := slices.DeleteFunc(p.stepsAround(change.Scope), func(step string) bool { return slices.Contains(enclosingSteps, step) })
		firstChangeIsOutsideSteps := i == 0 && len(innerSteps) == 0
		if isAlwaysUndo && firstChangeIsOutsideSteps {
			return // the second example
		}
		for _, step := range innerSteps {
			p.reopened[step] = true
		}
	}
}

// recheckTemporaryChange applies rule 4 to an undo that has not run.
func (p *past) recheckTemporaryChange(registeredAt int) {
	if p.entries[registeredAt].Kind != TaskUndoAdded {
		return
	}
	if begunAt, found := p.callOfTask(registeredAt); found {
		begun := p.entries[begunAt]
		p.calls[begun.address()].invalidated = true
	}
}

// callOfTask returns the position of the call whose task has registered an undo.
func (p *past) callOfTask(registeredAt int) (begunAt int, found bool) {
	// The registration names its task by a path such as "job/file-2". The call lists only the stem "job/file".
	taskPath := p.entries[registeredAt].Value
	for i, e := range slices.Backward(p.entries[:registeredAt]) {
		if e.Kind == ChangeBegun && slices.ContainsFunc(e.Tasks, func(stem string) bool { return strings.HasPrefix(taskPath, stem) }) {
			return i, true
		}
	}
	return 0, false
}
