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

// isClusterWide reports whether the task runs once for the whole cluster, instead of on each host.
func (n *node) isClusterWide() bool { return n.whole() }

// isRunOnceTask reports whether the task sets run_once, so that one host runs it for all.
func (n *node) isRunOnceTask() bool { return n.once() }

func (n *node) hasOneResultForAllHosts() bool { return n.isClusterWide() || n.isRunOnceTask() }

// isSupportingTask reports whether the task is a drain, a hook or a return to service, and not the work of its rolling block.
func (n *node) isSupportingTask() bool { return n.yields() }

func (n *node) isRescueTask() bool { return n.handlingBlocks.RescueOf() != nil }

// usesSiteModule reports whether the task's module is the site's own code, written in Lua.
func (n *node) usesSiteModule() bool {
	return !n.usesGeneralModule() && n.footprintOfModule().Writes == traits.Anything
}
