package replay

import (
	"slices"
	"strings"
)

// If a Lua runbook fails and its undos run, a resume must repeat the work that they have reverted. readPast calls these
// methods to mark the recorded calls of that work, and to reopen its completed steps so that they run again.
//
// An undo comes either from the script (an Undo entry) or from a task's temporary change (a Registered entry). An
// `always` undo also runs after a success. A position is an index into the recorded entries.

// applyUndo invalidates the calls that an undo has reverted. registered and now are the positions at which the undo
// was registered and run.
func (p *past) applyUndo(registered, now int) {
	if isScriptUndo := p.entries[registered].Kind == Undo; isScriptUndo {
		p.markCallsUndone(registered, now)
		p.reopenLaterSteps(registered, now)
		return
	}
	if begun := p.callOfTask(registered); begun >= 0 {
		p.markCallsUndone(begun, now)
		for _, step := range p.stepsAround(p.entries[begun].Scope) {
			p.reopened[step] = true
		}
	}
}

// markCallsUndone marks the calls between two positions as reverted by the undo that ran at the position to.
//
// An `always` undo is only sure to revert the first change after it. In "register unmount, mount, back up", it reverts
// the mount, but perhaps not the backup.
func (p *past) markCallsUndone(from, to int) {
	always := p.entries[from].Kind == Undo && p.entries[to].Value == Always
	certain := true
	for _, c := range p.order[from:to] {
		if c == nil {
			continue // the entry is not a call
		}
		c.mustRepeat = true
		c.undone = true
		c.surelyUndone = c.surelyUndone || certain
		if always && c.Kind == Change && !c.isMessage() {
			certain = false
		}
	}
}

// reopenLaterSteps reopens the steps that made changes after an undo was registered outside them, because the undo may
// have reverted any of them. There is one exception: if the first change after an `always` undo is outside those
// steps, the undo belongs to that change alone.
func (p *past) reopenLaterSteps(registered, now int) {
	scope := p.entries[registered].Scope
	around := p.stepsAround(scope)
	isFirstAfterAlways := p.entries[now].Value == Always
	for _, e := range p.entries[registered:now] {
		beginsChange := e.Kind == Begun && !e.isMessage()
		if !beginsChange || !p.isInside(e.Scope, scope) {
			continue
		}
		// These steps contain the change, but not the registration of the undo.
		inner := slices.DeleteFunc(p.stepsAround(e.Scope), func(step string) bool { return slices.Contains(around, step) })
		if isFirstAfterAlways && len(inner) == 0 {
			return
		}
		isFirstAfterAlways = false
		for _, step := range inner {
			p.reopened[step] = true
		}
	}
}

// recheckTemporaryChange repeats the call that made a temporary change, so that the call checks whether the change is
// still in place.
func (p *past) recheckTemporaryChange(registered int) {
	if p.entries[registered].Kind != Registered {
		return
	}
	if begun := p.callOfTask(registered); begun >= 0 {
		p.calls[address{p.entries[begun].Scope, p.entries[begun].Key}].mustRepeat = true
	}
}

// callOfTask is the position of the call whose task has made a temporary change; -1 if none is known.
func (p *past) callOfTask(registered int) int {
	task := p.entries[registered].Value
	for i, e := range slices.Backward(p.entries[:registered]) {
		if e.Kind == Begun && slices.ContainsFunc(e.Tasks, func(stem string) bool { return strings.HasPrefix(task, stem) }) {
			return i
		}
	}
	return -1
}
