package engine

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/sourcegraph/conc/iter"
	"github.com/zclconf/go-cty/cty"
)

// On a resume, a file or the output (answer) of a read-only task may differ because of the run's own later work, or
// because a person has changed the host. To distinguish the two, a run that fails or is cancelled checks its finished
// tasks once more. Their states go into the journal, and the outputs stay on the controller.
//
// A call's state is progress.Intact if its work is still in effect, and progress.Altered if not.
// resume_stop_lookup.go reads these records.

// stopCheckTimeout limits the check of finished tasks when a run stops.
const stopCheckTimeout = 20 * time.Second

// checkFinishedWork checks all hosts in parallel, and writes the states to the journal in one event.
func (r *run) checkFinishedWork(ctx context.Context) {
	hasActed := slices.ContainsFunc(r.records, func(rec *record) bool { return rec.acted.Load() })
	isResumed := r.b.past != nil
	canStoreOutputs := r.e.cfg.Outputs != nil
	if !canStoreOutputs || (!hasActed && !isResumed) || r.e.isHandingOver() { // After a handover, another process continues.
		return
	}
	bounded, cancel := context.WithTimeout(ctx, stopCheckTimeout)
	defer cancel()
	if mayContactHosts := r.undos.mayRevert(); !mayContactHosts {
		// For example, the lease is lost. With a cancelled context, the checks read nothing and yield stateUndetermined.
		// That must still be recorded, to replace the outdated states from an earlier stop.
		cancel()
	}
	r.e.links.forgetReads(everyHost)
	mapper := iter.Mapper[string, []progress.Check]{MaxGoroutines: r.e.cfg.Parallelism}
	byHost := mapper.Map(r.b.hosts, func(host *string) []progress.Check { return r.checkHost(bounded, *host) })
	if checks := slices.Concat(byHost...); len(checks) > 0 {
		r.e.tell(context.WithoutCancel(ctx), "", "", progress.Checked{Checks: checks})
	}
}

// checkHost checks the finished calls of one host.
func (r *run) checkHost(ctx context.Context, host string) (checks []progress.Check) {
	for _, n := range r.b.tasksToCheckAtStop() {
		for _, done := range r.finishedCalls(n, host) {
			if n.isCheckable(done.call) || n.task.NeedsFacts {
				checks = append(checks, r.checkCallAtStop(ctx, n, done))
			}
		}
	}
	return checks
}

// tasksToCheckAtStop lists the tasks that declare a state, such as a file, and then the user's commands and reads. Those come
// last because they may use up the timeout.
func (b *book) tasksToCheckAtStop() []*node {
	var states, commands []*node
	for _, n := range b.nodes {
		if !n.usesGeneralModule() || n.isClusterWide() {
			continue
		}
		if n.declaresState(n.footprintOfModule()) {
			states = append(states, n)
		} else if n.isUserTask() {
			commands = append(commands, n)
		}
	}
	return append(states, commands...)
}

// finishedCalls lists the calls of a task that has succeeded on a host. For a run_once task, that is the host that has run it.
func (r *run) finishedCalls(n *node, host string) []performedCall {
	rec := r.records[n.index]
	rec.mu.Lock()
	defer rec.mu.Unlock()
	o := rec.outcomes[host]
	succeeded := o != nil && (o.status == event.OK || o.status == event.Changed)
	if !succeeded || (n.once() && o != n.doneOnce) {
		return nil
	}
	return o.calls
}

// checkCallAtStop checks one finished call, and returns the entry for the journal. It also stores the output of a read-only task.
func (r *run) checkCallAtStop(ctx context.Context, n *node, done performedCall) progress.Check {
	c := done.call
	check := progress.Check{Work: n.workOn(c.host, c.item)}
	// The run may have changed host facts that the arguments use, such as the kernel version. Record the digest of the
	// arguments as they are now, or a resume would mistake the difference for an edit.
	if n.task.NeedsFacts && ctx.Err() == nil && !r.e.links.failed(c.host) {
		r.gatherFacts(ctx, n, c.host, done.item)
		c = n.evaluate(r.e.scope(r.b, n, r.b.host(c.host), done.item, r.results.view()), nil)
		if c.runs() {
			check.Identity = r.b.identities.Of(c.args, n.task.Sensitive)
		}
	}
	if !n.isCheckable(done.call) {
		return check
	}
	result := r.e.checkCall(ctx, r.b, n, c)
	check.State = result.state
	if result.state != stateUndetermined && n.isUserTask() && n.managesFile() {
		check.File = r.e.fingerprintFile(ctx, r.b, n, c)
	}
	if result.outputs != cty.NilVal && n.outputsUsed() {
		check.Checksum = r.storeAnswerAtStop(n, c, check.Work, result.outputs)
	}
	return check
}
