package engine

import (
	"context"
	"errors"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/watch"
)

// Suppose that a guest crashes on the freshly upgraded pve1 while pve2 is being drained. That is an incident, and pve2 must not be
// upgraded. So a rolling block has a watch, which detects incidents. This file creates the watch, and asks it at two points:
//
//  1. before the first change on a host after its drain;
//  2. before every installation of packages.
//
// The checks before a host's drain are in incidents_course.go. The type node is a task.

// blockWatch is the watch of one rolling block. The module of the block's drain task provides it, and an incident is reported as a
// refusal of that task.
type blockWatch struct {
	watch.Watch
	drainTask *node
	hosts     []string
	// checkedAfterDrain is the set of the hosts that have passed point 1.
	checkedAfterDrain sync.Map
}

// newBlockWatch gives the drain task's arguments for each host to its module, which creates the watch. It returns nil if the module
// offers no watch, or if the block has no work to watch.
func (e *Engine) newBlockWatch(b *book, block *Rolling, hosts []string, results map[string]TaskResult) *blockWatch {
	drainTask, drainModule := b.roller(block)
	watcher, canWatch := drainModule.(watch.Keeper)
	if _, hasWorkBesidesDrain := b.partsOf(block); !canWatch || !hasWorkBesidesDrain || len(hosts) == 0 {
		return nil
	}
	var args []any
	for _, host := range hosts {
		// Invalid arguments are left out. They are reported when the order of the hosts is planned.
		if drain := drainTask.callOf(e.scope(b, drainTask, b.host(host), nil, results)); drain.runs() {
			args = append(args, drain.args)
		}
	}
	w := watcher.Watch(&target{e: e, b: b, n: drainTask, hosts: b.inventory(hosts)}, args)
	if w == nil {
		return nil
	}
	return &blockWatch{Watch: w, drainTask: drainTask, hosts: hosts}
}

// checkIncidentsBeforeWork is called before task n makes its changes, and asks the watch at the two points. Supporting tasks (the
// drain, hooks and the return to service) are exempt, and so are changes that only check something (questions).
func (r *run) checkIncidentsBeforeWork(ctx context.Context, n *node, host string, changes []module.Change) error {
	if !n.isInRollingBlock() || n.isSupportingTask() || len(withoutQuestions(changes)) == 0 {
		return nil
	}
	w := r.watchOf(n.block)
	if w == nil {
		return nil
	}
	_, wasChecked := w.checkedAfterDrain.Load(host)
	isFirstAfterDrain := !wasChecked && n.index > w.drainTask.index
	if installsPackages := n.spec.PinsPackages; !isFirstAfterDrain && !installsPackages {
		return nil
	}
	err := r.checkWatchBeforeChange(ctx, w, host)
	if err == nil && isFirstAfterDrain {
		w.checkedAfterDrain.Store(host, true)
	}
	return err
}

func (r *run) checkWatchBeforeChange(ctx context.Context, w *blockWatch, host string) error {
	// After a takeover, the watch would mistake the other controller's work for incidents. If the lease merely cannot be
	// confirmed, the watch still runs: it reports a silent host, and the lease is confirmed again before the change.
	if lost, ok := errors.AsType[*LostLeaseError](r.confirm(ctx, host)); ok {
		return lost
	}
	return w.runCheck(ctx, r.watchTarget(w, host), func(t module.Target) error { return w.BeforeChange(ctx, t, host) })
}

// watchTarget returns the target on which the watch runs for one host. It may write (acts), so that the watch can
// store its record.
func (r *run) watchTarget(w *blockWatch, host string) *target {
	return &target{e: r.e, b: r.b, run: r, acts: true, block: r.blockOf(w.drainTask.block, host)}
}

// runCheck calls a method of the watch on behalf of the drain task.
func (w *blockWatch) runCheck(ctx context.Context, t *target, check func(module.Target) error) error {
	t.n, t.hosts = w.drainTask, t.b.inventory(w.hosts)
	t.watchesIncidents = true
	err := guard(w.drainTask.spec.Name, func() error { return check(t) }) // A panic becomes an error.
	err = w.drainTask.rewriteAdvice(err)                                  // The advice names the runbook's arguments, instead of the task's.
	return cause(ctx, err)                                                // A cancellation gets its reason.
}

// isAlertWithoutLease reports whether a record is an alert of a run that has lost its lease. Such an alert may describe the
// work of the controller that has taken over, for example a reboot.
func (t *target) isAlertWithoutLease(r module.Record) bool {
	_, isAlert := r.(watch.Alert)
	return isAlert && t.hasLostLease()
}

// BlockWatch implements watch.Watched, through which a module gets the watch of its task's block.
func (t *target) BlockWatch() watch.Watch {
	if t.isPlanning() {
		return nil
	}
	if w := t.run.watchOf(t.n.block); w != nil {
		return w.Watch
	}
	return nil
}

// watchOf returns nil if the block is not watched.
func (r *run) watchOf(block *Rolling) *blockWatch {
	value, _ := r.watches.Load(block)
	w, _ := value.(*blockWatch)
	return w
}
