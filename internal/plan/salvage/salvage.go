// Package salvage holds what a run has left out in order to go on, and the table with which a recovery ends (ADR 117).
package salvage

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
)

// Setback is a task, a guest, a node or a storage without which the run goes on.
type Setback struct {
	// Subject is what an admin calls it, and Why the problem.
	Subject, Why string
	// Host is "" if it concerns the whole cluster.
	Host string
	// Failed is false if it was only refused.
	Failed bool

	// Task is the path of a task, and Args are its arguments as far as they are known.
	Task, Item string
	Args       any
	// Makes are the names of what the task would have made, and Paths the files and folders among that.
	Makes, Paths []string
	// Guards says that the task is there to keep later ones from doing harm.
	Guards bool
	// After is the setback because of which the task was not tried, or nil.
	After *Setback

	// Guest is not restored, or not started. Refusal says how to go on with it.
	Guest   int
	Refusal *module.Refusal
	// Node does not answer, and the backups on Storage cannot be listed.
	Node, Storage string
}

// Ledger only grows, so a run does nothing that its plan has left out. It is nil in a run that stops at a failure.
type Ledger struct {
	// Lifeless says that no guest runs yet, so that a disruptive change harms nobody.
	Lifeless atomic.Bool

	mu       sync.Mutex
	setbacks []Setback
	remarks  map[int]string
	created  []Incomplete
}

// Keeper is the engine's target.
type Keeper interface{ Ledger() *Ledger }

// Of returns the ledger of a target's run, or nil.
func Of(target any) *Ledger {
	if k, ok := target.(Keeper); ok {
		return k.Ledger()
	}
	return nil
}

// Add notes a setback, unless its subject has such a one on that host.
func (l *Ledger) Add(s Setback) {
	l.mu.Lock()
	defer l.mu.Unlock()
	same := func(o Setback) bool { return o.Subject == s.Subject && o.Host == s.Host && o.Failed == s.Failed }
	if !slices.ContainsFunc(l.setbacks, same) {
		l.setbacks = append(l.setbacks, s)
	}
}

// All are the setbacks in the order in which they were met.
func (l *Ledger) All() []Setback {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.setbacks)
}

// Find returns the first setback that is wanted, or nil.
func (l *Ledger) Find(wanted func(Setback) bool) *Setback {
	all := l.All()
	if i := slices.IndexFunc(all, wanted); i >= 0 {
		return &all[i]
	}
	return nil
}

// Guest returns the setback of a guest, or nil. A failure comes before a refusal.
func (l *Ledger) Guest(id int) *Setback {
	own := func(s Setback) bool { return s.Refusal != nil && s.Guest == id }
	return cmp.Or(l.Find(func(s Setback) bool { return own(s) && s.Failed }), l.Find(own))
}

// Without reports whether the run goes on without a node.
func (l *Ledger) Without(node string) bool {
	return node != "" && l.Find(func(s Setback) bool { return s.Node == node }) != nil
}

// Remark notes for the table what is special about a guest, and is no failure.
func (l *Ledger) Remark(guest int, text string) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.remarks == nil {
		l.remarks = map[int]string{}
	}
	l.remarks[guest] = text
}

// RemarkOn returns the last remark on a guest.
func (l *Ledger) RemarkOn(guest int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.remarks[guest]
}

// Incomplete is the arguments of a task whose object comes back without something that only a person can give it.
type Incomplete interface {
	// Chore has no text if nothing is lacking.
	Chore() Chore
}

// Creates notes that a task has created its object.
func (l *Ledger) Creates(args any) {
	if object, ok := args.(Incomplete); ok && l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.created = append(l.created, object)
	}
}

// Created are the incomplete objects that this run has created.
func (l *Ledger) Created() []Incomplete {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.created)
}

// Closer is the arguments of a task that can tell what has become of the guests. The engine asks it when the run ends.
type Closer interface {
	// Close returns nil if the task has nothing to tell.
	Close(ctx context.Context, t module.Target) *Report
}
