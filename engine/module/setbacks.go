package module

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// Setback is a task, a guest, a node or a storage that the run skips because of a problem.
type Setback struct {
	// Subject names the skipped thing in the report, and Why is the problem.
	Subject, Why string
	// Host is "" if it concerns the whole cluster.
	Host string
	// Failed is true for a failure, and false for a refusal.
	Failed bool

	// The next fields describe a skipped task. Task is its path, Item its loop item, and Args its arguments as far as
	// they are known.
	Task, Item string
	Args       any
	// Makes are the names of what the task would have made, and Paths the files and folders among that.
	Makes, Paths []string
	// IsSafetyCheck says that the task is there to keep later ones from doing harm.
	IsSafetyCheck bool
	// After is the setback because of which the task was not tried, or nil.
	After *Setback

	// Guest is the ID of a guest that was not restored or not started. Refusal tells the user how to proceed.
	Guest   int
	Refusal *Refusal
	// Node names an unreachable node, and Storage a storage whose backups cannot be listed.
	Node, Storage string
}

// SetbackLog collects the setbacks of a recovery. Setbacks are never removed, so the run also skips everything that its
// plan has skipped. A run that stops at its first failure has a nil SetbackLog.
type SetbackLog struct {
	// NoGuestRunsYet says that no guest runs yet, so that a disruptive change harms nobody. It is here because the
	// engine and the modules of a recovery share this log.
	NoGuestRunsYet atomic.Bool

	mu       sync.Mutex
	setbacks []Setback
	remarks  map[int]string // by guest ID
	created  []NeedsManualStep
}

// Add records a setback, unless one with the same Subject, Host and Failed exists.
func (l *SetbackLog) Add(s Setback) {
	l.mu.Lock()
	defer l.mu.Unlock()
	same := func(o Setback) bool { return o.Subject == s.Subject && o.Host == s.Host && o.Failed == s.Failed }
	if !slices.ContainsFunc(l.setbacks, same) {
		l.setbacks = append(l.setbacks, s)
	}
}

// All are the setbacks in the order in which they were met.
func (l *SetbackLog) All() []Setback {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.setbacks)
}

// Find returns the first setback for which wanted returns true, or nil.
func (l *SetbackLog) Find(wanted func(Setback) bool) *Setback {
	all := l.All()
	if i := slices.IndexFunc(all, wanted); i >= 0 {
		return &all[i]
	}
	return nil
}

// Guest returns the setback of a guest, or nil. A failure comes before a refusal.
func (l *SetbackLog) Guest(id int) *Setback {
	own := func(s Setback) bool { return s.Refusal != nil && s.Guest == id }
	return cmp.Or(l.Find(func(s Setback) bool { return own(s) && s.Failed }), l.Find(own))
}

// SkipsNode reports whether the run goes on without a node.
func (l *SetbackLog) SkipsNode(node string) bool {
	return node != "" && l.Find(func(s Setback) bool { return s.Node == node }) != nil
}

// Remark records a note about a guest for the final report. A remark is not a failure.
func (l *SetbackLog) Remark(guest int, text string) {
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
func (l *SetbackLog) RemarkOn(guest int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.remarks[guest]
}

// NeedsManualStep is implemented by the arguments of a task whose recovered object needs a manual step.
type NeedsManualStep interface {
	// Chore returns the manual step. Its Text is empty if none is needed.
	Chore() Chore
}

// NoteCreated records the arguments of a task that has created an object, if they implement NeedsManualStep.
func (l *SetbackLog) NoteCreated(args any) {
	if object, ok := args.(NeedsManualStep); ok && l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.created = append(l.created, object)
	}
}

// Created returns what NoteCreated has recorded: the new objects that may need a manual step.
func (l *SetbackLog) Created() []NeedsManualStep {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.created)
}

// Chore is a manual step that a recovered object needs. Its command can run on any node.
type Chore struct {
	Object, Text, Command string
	// Done, if set, is a read-only command that succeeds once the step is done.
	Done []string
}
