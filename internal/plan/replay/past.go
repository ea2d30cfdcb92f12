package replay

import (
	"slices"
	"strings"
)

// This file decides which entries of a journal still hold.

type address struct{ scope, key string }

// pastCall is the latest entry of a call.
type pastCall struct {
	Entry
	position int
	// void says that the call must be made again, unless its step is complete.
	void bool
	// restarted says that the reason is a Restart of its scope.
	restarted bool
}

// past is what the earlier processes of a run have recorded.
type past struct {
	entries []Entry
	calls   map[address]*pastCall
	// order has the element of calls for each of the entries, or nil.
	order []*pastCall
	steps map[string]Entry
	// reopened has the steps that were completed, and whose work an undo has reverted since.
	reopened map[string]bool
	seed     string
	// lastChange, completed and ended are positions in entries. completed lacks the steps of versions without a record.
	lastChange map[Subject]int
	completed  map[string]int
	ended      int
	// changes counts those of each step's last attempt.
	changes map[string]int
	turns   map[string]int
}

// readPast goes through the entries in the order of the journal. After an edit, no scope continues where it was.
func readPast(entries []Entry, edited bool) *past {
	p := &past{
		entries: entries, calls: map[address]*pastCall{}, order: make([]*pastCall, len(entries)),
		steps: map[string]Entry{}, reopened: map[string]bool{},
		lastChange: map[Subject]int{}, completed: map[string]int{}, changes: map[string]int{}, turns: map[string]int{},
	}
	undos := map[string]int{} // the positions of those that are pending
	var restarted, rechecked []string
	for i, e := range entries {
		p.index(i, e)
		switch e.Kind {
		case Turns:
		case Ended:
			p.retryFailures(i, restarted)
			p.voidChecks(i, rechecked)
			restarted = nil
			rechecked = nil
		case Recheck:
			rechecked = append(rechecked, e.Scope)
		case Seed:
			p.seed = e.Value
		case Step:
			p.steps[e.Scope] = e
		case Completed:
			delete(p.reopened, e.Scope)
		case Restart:
			restarted = append(restarted, e.Scope)
		case Undo, Registered:
			if _, pending := undos[e.Key]; !pending {
				undos[e.Key] = i
			}
		case Dropped:
			delete(undos, e.Key)
		case Reverted:
			if at, pending := undos[e.Key]; pending {
				p.revert(at, i)
			}
			delete(undos, e.Key)
		default:
			p.order[i] = &pastCall{Entry: e, position: i, void: edited}
			p.calls[address{e.Scope, e.Key}] = p.order[i]
		}
	}
	for _, at := range undos {
		p.checkAgain(at)
	}
	return p
}

// index notes where an entry stands.
func (p *past) index(position int, e Entry) {
	switch e.Kind {
	case Begun:
		p.lastChange[e.On] = position
		p.changes[e.Scope]++
	case Change, Failure: // the guards of a command stand after its Begun
		p.lastChange[e.On] = position
	case Step:
		delete(p.changes, e.Scope)
	case Completed:
		if p.seed != "" {
			p.completed[e.Scope] = position
		}
	case Ended:
		p.ended = position
	case Turns:
		for id := range strings.FieldsSeq(e.Value) {
			p.turns[id] = len(p.turns)
		}
	default:
	}
}

// retryFailures takes account of the end of a run at a position.
func (p *past) retryFailures(end int, restarted []string) {
	for _, c := range p.order[:end] {
		if c == nil {
			continue
		}
		if slices.ContainsFunc(restarted, func(scope string) bool { return p.startsWith(c.Scope, scope) }) {
			c.restarted = true
		}
		c.void = c.void || c.restarted || c.Kind == Failure
	}
}

// voidChecks lets some scopes read again what they have read after their last change of it, such as each host's health.
func (p *past) voidChecks(end int, scopes []string) {
	for _, c := range p.order[:end] {
		if c == nil || c.Kind != Read || c.Role == Input {
			continue
		}
		inScope := slices.ContainsFunc(scopes, func(scope string) bool { return p.startsWith(c.Scope, scope) })
		if inScope && p.followsChange(c) && !p.isAltered(c) {
			c.void = true
		}
	}
}

// startsWith reports whether a scope starts again when another one does: it is that scope, one of its items, or a runbook
// that it has called. A step inside it has its own record.
func (p *past) startsWith(scope, restarted string) bool {
	for _, outer := range p.outerScopes(scope) {
		if outer == restarted || p.steps[outer].Kind == Step {
			return outer == restarted
		}
	}
	return false
}

func (p *past) voidCalls(from, to int) {
	for _, c := range p.order[from:to] {
		if c != nil {
			c.void = true
		}
	}
}

// revert takes account of an undo that was registered at one position, and has run at another.
func (p *past) revert(registered, now int) {
	if p.entries[registered].Kind == Undo {
		p.voidCalls(registered, now)
		p.reopenLaterSteps(registered, now)
		return
	}
	if begun := p.callOfTask(registered); begun >= 0 {
		p.voidCalls(begun, now)
		for _, step := range p.stepsAround(p.entries[begun].Scope) {
			p.reopened[step] = true
		}
	}
}

// checkAgain lets the call that has made a temporary change find out whether that change is still in place.
func (p *past) checkAgain(registered int) {
	if p.entries[registered].Kind != Registered {
		return
	}
	if begun := p.callOfTask(registered); begun >= 0 {
		p.calls[address{p.entries[begun].Scope, p.entries[begun].Key}].void = true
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

// reopenLaterSteps handles an undo that was registered outside the steps which then made changes. It may have reverted any
// of them, so they all run again. An undo that its own scope follows with a change belongs to that change.
func (p *past) reopenLaterSteps(registered, now int) {
	scope := p.entries[registered].Scope
	around := p.stepsAround(scope)
	first := true
	for _, e := range p.entries[registered:now] {
		if e.Kind != Begun || e.On == People || !p.isInside(e.Scope, scope) {
			continue
		}
		inner := slices.DeleteFunc(p.stepsAround(e.Scope), func(step string) bool { return slices.Contains(around, step) })
		if first && len(inner) == 0 {
			return
		}
		first = false
		for _, step := range inner {
			p.reopened[step] = true
		}
	}
}

// outerScopes lists a scope and those around it, the innermost first.
func (p *past) outerScopes(scope string) []string {
	all := []string{scope}
	for scope != "" && len(all) <= maxDepth {
		if step, isStep := p.steps[scope]; isStep {
			scope = step.Value
		} else {
			scope = scope[:max(strings.LastIndex(scope, "/"), 0)]
		}
		all = append(all, scope)
	}
	return all
}

// maxDepth ends the search in a journal whose steps contain each other.
const maxDepth = 500

func (p *past) isInside(scope, outer string) bool {
	return slices.Contains(p.outerScopes(scope), outer)
}

// stepsAround lists the steps that a scope is in, the innermost first.
func (p *past) stepsAround(scope string) []string {
	return slices.DeleteFunc(p.outerScopes(scope), func(name string) bool { return p.steps[name].Kind != Step })
}
