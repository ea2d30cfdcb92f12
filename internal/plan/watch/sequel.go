package watch

import "github.com/pxrun/pxrun/engine/module"

// Continuation is what the engine tells a task that continues the work of a rolling block.
type Continuation interface {
	// OutOfTime says which limit of the run, or of its earlier blocks, has passed; "" if none has.
	OutOfTime() string
	// Unapproved reports whether no change of the task would be accepted: the approved plan has none, or the saved plan
	// is older than the task.
	Unapproved() bool
}

// HeldBack says why such a task must not begin further work; "" if it may.
func HeldBack(t module.Target) string {
	s, ok := t.(Continuation)
	switch {
	case !ok:
		return ""
	case s.Unapproved():
		return "it was not in the approved plan"
	}
	return s.OutOfTime()
}
