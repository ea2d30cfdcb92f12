package engine

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/salvage"
	"github.com/pxrun/pxrun/inventory"
)

// Several fields and methods of the engine have short names that say little where they are used. This file gives them
// descriptive names, so that a caller can write t.mayWrite() instead of t.acts. Both forms do the same. task_traits.go has
// such names for the properties of a task.
//
// A book is a runbook prepared for one run, a node is one of its tasks, and a target is what a task's module works with.

// noStep and noHost are the step and the host of an event or check that concerns none in particular.
const (
	noStep = ""
	noHost = ""
)

// taskOnHost is a map key that consists of a task's path and a host.
type taskOnHost = event.Owed

// taskHostItem is a map key that consists of a task's path, a host and a for_each key.
type taskHostItem = approvedKey

// withoutQuestions omits the changes that only ask a person something.
func withoutQuestions(changes []module.Change) []module.Change { return acts(changes) }

// isFromHook reports whether a change is the before or after script of its task.
func isFromHook(c module.Change) bool { return c.Hook != "" }

// capAt returns the earlier of two times. A zero limit means that there is none.
func capAt(t, limit time.Time) time.Time { return WithinWindow(t, limit) }

// isRollback reports whether the runbook is the automatic rollback of a failed upgrade.
func (b *book) isRollback() bool { return b.rb.rescue }

// setbacks returns the failures that the run has continued past. It is nil unless a task uses keep_going.
func (b *book) setbacks() *salvage.SetbackLog { return b.ledger }

func (b *book) usesKeepGoing() bool { return b.setbacks() != nil }

// drainTaskOf returns the task that orders a rolling block's hosts and takes them out of service, or nil.
func (b *book) drainTaskOf(block *Rolling) *node {
	n, _ := b.roller(block)
	return n
}

// tasksForEachHost lists the tasks of a rolling block, without those that run between hosts.
func (b *book) tasksForEachHost(block *Rolling) []*node {
	return b.under(&Parallel{Steps: block.Steps}) // The Parallel only groups the steps, so that under can list their tasks.
}

// runCheckBlocks returns an error unless the task's own check blocks allow its changes.
func (n *node) runCheckBlocks(ctx context.Context, t *target, c *call, changes []module.Change) error {
	return n.pass(ctx, t, c, changes)
}

// isPlanning reports whether the target belongs to a plan, and not to a run.
func (t *target) isPlanning() bool { return t.run == nil }

// mayWrite is true only for the target with which a run makes changes.
func (t *target) mayWrite() bool { return t.acts }

// currentCall returns the evaluated task whose changes the target makes, or nil.
func (t *target) currentCall() *call { return t.asked }

// dropCachedReads empties the read cache of each host that the target has used.
func (t *target) dropCachedReads() { t.lookAgain() }

func (e *Engine) dropAllCachedReads() { e.links.forget(everyHost) }

// prefetchReads fetches the probes of a call in one round trip for each machine.
func (r *run) prefetchReads(ctx context.Context, n *node, c *call, machines []inventory.Host) {
	r.warm(ctx, n, c, machines)
}

// interruption returns an error if the run was stopped or ctx has ended.
func (r *run) interruption(ctx context.Context) error { return r.goOn(ctx) }

// failureOrStop returns an error if the run has failed or was stopped.
func (r *run) failureOrStop() error { return r.blocked() }

// limitFinalReads returns the context for reads that only serve the run's summary. An interrupt or a timeout ends it.
func (r *run) limitFinalReads(ctx context.Context) (context.Context, func()) {
	ctx, stopWatching := r.stopper.waiting(ctx)
	ctx, cancel := context.WithTimeout(ctx, crossOffWithin) // two minutes
	return ctx, func() {
		cancel()
		stopWatching()
	}
}
