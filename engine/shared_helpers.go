package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// This file has the keys and accessors that the planner and the run share.

// noStep and noHost are the step and the host of an event or check that concerns none in particular.
const (
	noStep = ""
	noHost = ""
)

// taskOnHost is a map key that consists of a task's path and a host.
type taskOnHost = event.Owed

// taskHostItem is a map key that consists of a task's path, a host and a for_each key.
type taskHostItem = approvedKey

// isFromHook reports whether a change is the before or after script of its task.
func isFromHook(c module.Change) bool { return c.Hook != "" }

// tasksForEachHost lists the tasks of a rolling block, without those that run between hosts.
func (b *book) tasksForEachHost(block *Rolling) []*node {
	return b.under(&Parallel{Steps: block.Steps}) // The Parallel only groups the steps, so that under can list their tasks.
}

// isPlanning reports whether the target belongs to a plan, and not to a run.
func (t *target) isPlanning() bool { return t.run == nil }

// mayWrite is true only for the target with which a run makes changes.
func (t *target) mayWrite() bool { return t.acts }

// currentCall returns the evaluated task whose changes the target makes, or nil.
func (t *target) currentCall() *call { return t.asked }

// interruption returns an error if the run was stopped or ctx has ended.
func (r *run) interruption(ctx context.Context) error { return r.goOn(ctx) }

// failureOrStop returns an error if the run has failed or was stopped.
func (r *run) failureOrStop() error { return r.blocked() }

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
