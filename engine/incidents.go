package engine

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/watch"
)

// An incident is a failure after an upgrade, such as a crashed guest. It must stop the upgrade of the other hosts. A module
// detects incidents through a watch.Watch. This file creates that watch for a rolling block, and asks it just before a drained
// host is changed. incidents_course.go asks it before each host starts, soak.go between hosts, and incidents_end.go at the end.

// blockWatch watches a rolling block for incidents. The module of the block's drain task provides the watch, and an incident is
// reported as a refusal of that task.
type blockWatch struct {
	watch.Watch
	drainTask *node
	hosts     []string
	// hostsInWork has the hosts whose work has begun.
	hostsInWork sync.Map
}

// newBlockWatch creates the incident watch for a rolling block. It returns nil if the block is not watched.
func (e *Engine) newBlockWatch(b *book, block *Rolling, hosts []string, results map[string]TaskResult) *blockWatch {
	n, drainModule := b.roller(block)
	watcher, canWatch := drainModule.(watch.Keeper)
	_, hasWorkBesidesDrain := b.partsOf(block)
	if !canWatch || !hasWorkBesidesDrain || len(hosts) == 0 {
		return nil
	}
	var args []any
	for _, host := range hosts {
		c := n.callOf(e.scope(b, n, b.host(host), nil, results))
		if c.runs() { // Invalid arguments are reported when the order of the hosts is planned.
			args = append(args, c.args)
		}
	}
	w := watcher.Watch(&target{e: e, b: b, n: n, hosts: b.inventory(hosts)}, args)
	if w == nil {
		return nil
	}
	return &blockWatch{Watch: w, drainTask: n, hosts: hosts}
}

// runCheck calls a method of the watch on behalf of the drain task.
func (w *blockWatch) runCheck(ctx context.Context, t *target, check func(module.Target) error) error {
	t.n, t.hosts = w.drainTask, t.b.inventory(w.hosts)
	err := guard(w.drainTask.spec.Name, func() error { return check(t) }) // A panic becomes an error.
	err = w.drainTask.rewriteAdvice(err)                                  // The advice names the runbook's arguments, instead of the task's.
	return cause(ctx, err)                                                // A cancellation gets its reason.
}

// watchTarget returns the target on which the watch runs for one host. It may write (acts), so that the watch can
// store its record.
func (r *run) watchTarget(w *blockWatch, host string) *target {
	return &target{e: r.e, b: r.b, run: r, acts: true, block: r.blockOf(w.drainTask.block, host)}
}

// checkIncidentsBeforeWork checks for incidents before the first change after a host's drain, and before any package
// installation.
func (r *run) checkIncidentsBeforeWork(ctx context.Context, n *node, host string, changes []module.Change) error {
	if !n.isInRollingBlock() || n.isSupportingTask() || len(withoutQuestions(changes)) == 0 {
		return nil
	}
	w := r.watchOf(n.block)
	if w == nil {
		return nil
	}
	_, begun := w.hostsInWork.Load(host)
	isFirstAfterDrain := !begun && n.index > w.drainTask.index
	installsPackages := n.spec.PinsPackages
	if !isFirstAfterDrain && !installsPackages {
		return nil
	}
	err := r.checkWatchBeforeChange(ctx, w, host)
	if err == nil && isFirstAfterDrain {
		w.hostsInWork.Store(host, true)
	}
	return err
}

func (r *run) checkWatchBeforeChange(ctx context.Context, w *blockWatch, host string) error {
	return w.runCheck(ctx, r.watchTarget(w, host), func(t module.Target) error { return w.BeforeChange(ctx, t, host) })
}

// BlockWatch implements watch.Watched.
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
