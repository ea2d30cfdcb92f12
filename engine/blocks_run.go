package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/flow"
)

// A block groups tasks as in Ansible: its rescue section runs if the body fails, and its always section runs in either case.
// Each host takes its own path through a block. performBlock therefore visits the steps of all three sections in order.
// recordBlockFailures notes the failures after each task (node), and skipInBlock uses them to skip a later task on the hosts
// that must not run it. node.place lists the blocks around a task.

// performBlock runs the body, rescue and always sections of a block, and reports whether the run may continue. A
// failed task ends the run only after the outermost block. If anything else ends the run, such as a rolling block,
// only the always section still runs. Within a rolling block, only lists the hosts at work. Elsewhere it is nil.
func (r *run) performBlock(ctx context.Context, s *Parallel, only []string) bool {
	if !s.hasSections() {
		return r.steps(ctx, s.Steps, only)
	}
	goesOn := true
	endedIn := flow.Body
	for i, step := range s.Steps {
		if r.stopped() != nil || ctx.Err() != nil {
			return false
		}
		section := s.sectionOf(i)
		isDue := goesOn || (section == flow.Always && endedIn != flow.Always)
		if isDue && !(r.mayBeginInBlock(step, only) && r.step(ctx, step, only)) {
			goesOn = false
			endedIn = section
			r.markProcedureFailed(step)
		}
		if !goesOn {
			r.fillMissingResults(step, only)
		}
	}
	return r.leaveBlock(s, only) && goesOn
}

func (b *book) nodesOf(step Step) []*node {
	return lists.Map((&Runbook{Steps: []Step{step}}).Tasks(), func(t *Task) *node { return b.byTask[t] })
}

// mayBeginInBlock reports whether a step of a block may start. A rolling block or built-in runbook must not start
// after an unrescued failure, unless on_failure has removed the failed host from the run.
func (r *run) mayBeginInBlock(step Step, only []string) bool {
	if inner, ok := step.(*Parallel); only != nil || (ok && inner.hasSections()) {
		return true
	}
	for _, n := range r.b.nodesOf(step) {
		outside := n.enclosing.Outermost()
		isSelected := n.left == ""
		inRollingOrBuiltIn := outside != n.place.Outermost() // place omits the blocks around those
		if isSelected && inRollingOrBuiltIn {
			return r.stopForFailures(outside, func(failed *node) bool { return failed.task.OnFailure != Continue })
		}
	}
	return true
}

// markProcedureFailed lets the always section see that a built-in runbook has failed, even if none of its tasks has.
func (r *run) markProcedureFailed(step Step) {
	r.mu.Lock()
	postponed := r.failure != nil && r.failure.postponed
	r.mu.Unlock()
	nodes := r.b.nodesOf(step)
	if _, rolls := step.(*Rolling); !rolls || postponed || len(nodes) == 0 || nodes[0].task.Procedure == "" {
		return
	}
	failed := map[string]HostResult{}
	for _, host := range r.b.hosts {
		failed[host] = HostResult{Status: event.Failed, Failed: true}
	}
	r.results.put(nodes[len(nodes)-1].task, failed)
}

// fillMissingResults gives a result to the tasks of a step that have not run, since the always section may ask for it.
func (r *run) fillMissingResults(step Step, only []string) {
	if only == nil {
		only = r.b.hosts
	}
	for _, n := range r.b.nodesOf(step) {
		r.completeResults(n, only)
	}
}

// leaveBlock applies on_failure to the failures that an outermost block has not rescued.
func (r *run) leaveBlock(s *Parallel, only []string) bool {
	block := r.b.sections[s]
	if only == nil {
		return r.stopForFailures(block, func(n *node) bool { return n.task.OnFailure != Continue && !n.keepsGoing() })
	}
	// In a rolling block, a failure ends the work on its host, unless a later task handles (repairs) it.
	return !slices.ContainsFunc(r.failures.failuresIn(block), func(f blockFailure) bool {
		return !f.rescued && !f.n.repaired && slices.Contains(only, f.host)
	})
}

// stopForFailures ends the run if a task of a block has a failure that stops it, and reports whether the run goes on.
func (r *run) stopForFailures(block *flow.Block, stops func(*node) bool) bool {
	unrescued := lists.Filter(r.failures.failuresIn(block), func(f blockFailure) bool { return !f.rescued && stops(f.n) })
	if len(unrescued) == 0 {
		return true
	}
	var hosts []string
	status := event.Unreachable
	for _, f := range unrescued {
		status = worse(status, f.status)
		if f.n == unrescued[0].n {
			hosts = append(hosts, f.host)
		}
	}
	slices.Sort(hosts)
	r.fail(status, fmt.Sprintf("the run ended after %s failed on %s", unrescued[0].n.task.Path, strings.Join(hosts, ", ")))
	return false
}

// staysForBlock reports whether a host that has failed in the task failedIn still runs task n, in order to finish the
// block that contains both tasks.
func (r *run) staysForBlock(n *node, host, failedIn string) bool {
	if len(n.place) == 0 {
		return false
	}
	failed := r.b.byPath(failedIn)
	if failed == nil || !n.sharesBlockWith(failed) {
		return false
	}
	o := r.records[failed.index].outcomeOf(host)
	return o != nil && o.status != event.Unreachable
}

// sharesBlockWith reports whether the outermost block of a task contains an earlier one, or runs at the same time.
func (n *node) sharesBlockWith(earlier *node) bool {
	block := n.place.Outermost()
	inside := slices.ContainsFunc(earlier.enclosing, func(f flow.Frame) bool { return f.Block == block })
	if inside && earlier.place.Outermost() != block { // it has failed in a rolling block
		return n.cleansUpAfter(earlier)
	}
	return inside || (block != nil && !n.comesAfter(earlier))
}

func (rec *record) outcomeOf(host string) *outcome {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.outcomes[host]
}

// skipInBlock is the outcome of a task that its block skips on a host; nil if the task runs.
func (r *run) skipInBlock(n *node, host string) *outcome {
	verdict := r.failures.decide(n, host)
	if verdict == flow.Runs {
		return nil
	}
	o := &outcome{status: event.Skipped, result: HostResult{Status: event.Skipped}, bypassed: verdict == flow.Bypassed}
	// If the host has left the run, the summary lists its planned changes as not done.
	if _, out := r.droppedAt(host); out && o.bypassed && n.place.RescueOf() == nil {
		items, _ := n.fixedItems()
		for _, item := range items {
			o.notDone = append(o.notDone, r.promised(n, host, item)...)
		}
	}
	return o
}

// skipsEverywhere reports whether the block skips a task on all hosts. The task's hosts expression need not be valid
// then.
func (r *run) skipsEverywhere(n *node) bool {
	runs := func(host string) bool { return r.failures.decide(n, host) == flow.Runs }
	return len(n.place) > 0 && !slices.ContainsFunc(r.b.hosts, runs)
}

// recordBlockFailures marks the outcomes whose failure is ignored or rescued, and records the failures that determine
// which later tasks of the block run.
func (r *run) recordBlockFailures(n *node, ended map[string]*outcome) {
	if !n.isInBlockOrIgnored() {
		return
	}
	var shared *outcome // a task for a whole cluster fails for all of its hosts
	for _, o := range ended {
		if n.whole() && isFailure(o.status) && o.status != event.Unreachable {
			shared = o
		}
	}
	for host, o := range ended {
		cause := o
		if shared != nil && o.err == nil {
			cause = shared
		}
		if !isFailure(cause.status) {
			continue
		}
		if cause.status != event.Unreachable && n.handlesError(cause.err) {
			o.handled = n.handledStatus()
		}
		// In a partial failure, only changes on which nothing depends have failed.
		continuesAfterPartial := o.handled == "" && n.block == nil && isPartial(cause.err)
		if o.handled != event.Ignored && !continuesAfterPartial {
			r.failures.add(blockFailure{n: n, host: host, status: cause.status, rescued: o.handled == event.Rescued})
		}
	}
}

// summarizeHandled sets a host's summary to "ignored" or "rescued" if its failure was ignored or successfully rescued.
// It returns the status that the host contributes to the task's status. o may be nil.
func (r *run) summarizeHandled(n *node, o *outcome, h *event.HostSummary) event.Status {
	past := r.b.past.handledFailure(n, h.Host)
	switch {
	case past != "" && n.block != nil && h.Status == event.Skipped: // the host had finished before the resume
		h.Error = past
	case o == nil || o.handled == "":
		return h.Status
	case o.handled == event.Rescued && !r.hasRescued(n, h.Host):
		return h.Status
	}
	h.Status = n.handledStatus()
	h.NotDone = nil
	if len(h.Done) > 0 {
		return event.Changed
	}
	return event.OK
}

// hasRescued reports whether a host has completed the rescue section for a failure of n.
func (r *run) hasRescued(n *node, host string) bool {
	section := flow.Frame{Block: n.place.Rescuer(), Section: flow.Rescue}
	return !slices.ContainsFunc(r.records[n.index+1:], func(rec *record) bool {
		if !slices.Contains(rec.n.place, section) || rec.n.left != "" || rec.skipped || !rec.n.includes(host) {
			return false
		}
		o := rec.outcomeOf(host)
		return o == nil || (o.handled == "" && severity[o.status] > severity[event.Changed])
	})
}
