package engine

import (
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// These methods describe a task (node) as a whole, without evaluating it for a host or a for_each item.

// footprintOfModule returns what the task's module reads and writes with its default arguments.
func (n *node) footprintOfModule() traits.Footprint { return n.footprint(nil) }

// hasImperativeModule reports whether the task's module acts whatever the host's state is, as a command does.
func (n *node) hasImperativeModule() bool { return n.isImperative(nil) }

// referencedResults lists the earlier tasks whose results the task's expressions use.
func (n *node) referencedResults() []Ref { return n.task.refers(nil) }

// isDeselected reports whether the user has excluded the task from the run, for example with --tags.
func (n *node) isDeselected() bool { return !n.isSelectedForRun() }

// drainsOrReturnsHost reports whether the task only supports the work of its rolling block, by taking a host out of
// service or returning it to service.
func (n *node) drainsOrReturnsHost() bool { return n.spec.Serves }
