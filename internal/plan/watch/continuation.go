package watch

import "github.com/pxrun/pxrun/engine/module"

// Some tasks continue an upgrade after its rolling block has ended, such as the restart of Ceph's daemons. They call
// HeldBack to respect the time limits and the approval of that upgrade.

// Continuation is implemented by the module.Target of a task that continues the work of an earlier rolling block.
type Continuation interface {
	// OutOfTime names the time limit of the run, or of its earlier blocks, that has expired. It returns "" if none has.
	OutOfTime() string
	// Unapproved reports whether no change of the task would be accepted: the approved plan has none.
	Unapproved() bool
}

// HeldBack explains why a task that continues a rolling block must not begin more work. It returns "" if the task may
// continue.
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
