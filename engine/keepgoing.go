package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// With keep_going, a failed task does not end the run. The recovery of a cluster, for example, should restore every guest
// that it can. Each such failure is recorded as a setback of the run. A later task is skipped if it depends on
// the failed task (checkDependencies), and refused if it is risky (refuseRiskAfterSetback). At the end, setbackError still
// fails the run.
//
// A module can do the same within one task, by marking changes as Independent, such as the restores of different guests. If
// one fails, the others are still made, and the task ends with a partialError. No setback is recorded here for that error.
//
// An error in the plan of a task with keep_going is a setback too, and does not block the plan.
//
// In a rolling block, a failed task normally ends the work on its host, and then the run. keep_going changes that in one of
// two ways, which exclude each other:
//
//  1. The task has a repair: a later task of the block with, for example, "when = task.NAME.failed". Then keep_going only lets
//     the host reach that repair. A block that drains its hosts allows no repairs (markRepairedTasks).
//  2. All tasks of the block use keep_going, and case 1 applies to none. Then the block ends, but the run continues after it
//     (keepsGoingPast). The failure becomes a setback, which the run reports at its end (rollAndKeepGoing).

// keepsGoing reports whether the run continues after the task fails.
func (n *node) keepsGoing() bool { return n.task.OnFailure == KeepGoing }

// runItemIfViable calls do to run an item, unless its plan or a dependency has failed. It records the failure of a keep_going task as
// a setback.
func (r *run) runItemIfViable(n *node, subject string, item *Item, do func() error) error {
	// An item that has failed in the approved plan also fails in the run.
	if err := r.bindingPlanFailure(n, subject, item); err != nil {
		return err
	}
	if !n.keepsGoing() {
		return do()
	}
	scope := r.e.scope(r.b, n, r.b.host(subject), item, r.results.view())
	err := r.b.checkDependencies(n, scope)
	if err == nil {
		err = do()
	}
	if isFailure(statusOf(err)) && !isPartial(err) && !n.handlesError(err) {
		r.b.recordSetback(n, scope, statusOf(err), oneLineReason(refusals(err), transport.Explain(err)))
	}
	return err
}

// bindingPlanFailure returns the error of an item that could not be planned. The later tasks were planned and approved without
// that item or its host, so it must fail in the run too, even if it would now succeed.
func (r *run) bindingPlanFailure(n *node, subject string, item *Item) error {
	planned := r.approved.of(n.task.Path, subject, cmp.Or(item, &Item{}).Key)
	if planned == nil || !planned.hasError() {
		return nil
	}
	if planned.replaysFailure { // Planning has not failed: the plan of a resume only repeats an error from the journal.
		return nil
	}
	if n.isClusterWide() && !n.keepsGoing() { // Its failure removed no host from the plan, so it may be tried again.
		return nil
	}
	if len(planned.Refused) > 0 {
		return planned.Refused
	}
	return safeguardError{errors.New(planned.Error)} // A runbook can neither ignore nor rescue this type of error.
}

// initSetbacks creates the list of setbacks if any task uses keep_going.
func (b *book) initSetbacks() {
	if slices.ContainsFunc(b.nodes, (*node).keepsGoing) {
		b.ledger = &module.SetbackLog{}
	}
}

// setbacks returns the failures that the run has continued past. It is nil unless a task uses keep_going.
func (b *book) setbacks() *module.SetbackLog { return b.ledger }

func (b *book) usesKeepGoing() bool { return b.setbacks() != nil }

// SetbackLog implements module.Memory.
func (t *target) SetbackLog() *module.SetbackLog { return t.b.ledger }

// partialError is the failure of independent changes, after all others of the task were made.
type partialError struct{ error }

func (e partialError) Unwrap() error { return e.error }

func isPartial(err error) bool { return errors.As(err, new(partialError)) }

// failsAlone reports whether the other changes of a task go on after the error of one.
func failsAlone(c module.Change, err error) bool { return c.Independent && isFailure(statusOf(err)) }

// recordSetback records that a keep_going task has failed for the scope's host and item.
func (b *book) recordSetback(n *node, s Scope, status event.Status, why string) {
	args, value := n.argumentsOf(s)
	label := cmp.Or(n.task.Label, n.task.Name)
	setback := module.Setback{
		Subject:       "task " + strings.TrimPrefix(n.task.Path, b.rb.Name+"/"),
		Why:           why,
		Failed:        status != event.Refused,
		Task:          n.task.Path,
		Args:          args,
		Makes:         depends.Describe(n.task.Module, label, value, nil).Makes,
		Paths:         depends.Paths(n.task.Module, label, value),
		IsSafetyCheck: n.isSafetyGate(),
		After:         b.failedDependency(n, s), // the earlier setback that has caused this one, or nil
	}
	if s.Item != nil {
		setback.Item = s.Item.Key
		setback.Subject += "[" + s.Item.Key + "]"
	}
	if s.Host != nil && !n.hasOneResultForAllHosts() {
		setback.Host = s.Host.Name
	}
	b.setbacks().Add(setback)
}

// continuesAfter reports whether a task's other items and hosts are tried after an error.
func (n *node) continuesAfter(err error) bool {
	if n.task.OnFailure == Ignore {
		return n.handlesError(err)
	}
	// In a rolling block, a failure ends the work on the host despite keep_going, unless a later task of the block handles it.
	handledByLaterTask := n.repaired
	endsWorkOnHost := n.isInRollingBlock() && !handledByLaterTask
	return n.keepsGoing() && !endsWorkOnHost && isFailure(statusOf(err))
}

// staysInRun reports whether a failed host takes part in later tasks. An unreachable host that is not a Proxmox VE
// node is dropped, because every task would wait for it.
func (r *run) staysInRun(n *node, host string, o *outcome) bool {
	silent := o.status == event.Unreachable && !n.isClusterWide() && r.b.host(host).Node == nil
	return isPartial(o.err) || (n.keepsGoing() && !silent)
}

// setbackError returns the final error of a run that has continued past failures, or nil if there were none.
func (r *run) setbackError() *RunError {
	all := r.b.setbacks().All()
	if len(all) == 0 {
		return nil
	}
	status := event.Refused
	hasChangedAnything := r.b.findings.changesBegun.Load() > 0
	if hasChangedAnything || slices.ContainsFunc(all, func(s module.Setback) bool { return s.Failed }) {
		status = event.Failed
	}
	var subjects []string
	for _, setback := range all {
		subjects = lists.AppendNew(subjects, setback.Subject)
	}
	return &RunError{Status: status, Reason: "the run continued without " + humanize.Few(subjects, 5)}
}

// checkDependencies returns an error if the task must be skipped because it needs something that has failed: the guest in which
// it runs, a task whose result it uses, or a task that creates one of its paths, such as a mount point.
func (b *book) checkDependencies(n *node, s Scope) error {
	if setback := b.failedDependency(n, s); setback != nil {
		return fmt.Errorf("the task depends on %s, which was skipped", setback.Subject)
	}
	return nil
}

// failedDependency returns the setback of something that the task needs, or nil.
func (b *book) failedDependency(n *node, s Scope) *module.Setback {
	if !n.keepsGoing() || s.Host == nil {
		return nil
	}
	if g := s.Host.Guest; g != nil && b.setbacks().Guest(g.ID) != nil {
		return b.setbacks().Guest(g.ID)
	}
	return b.setbacks().Find(func(failed module.Setback) bool { return b.dependsOnSetback(n, s, failed) })
}

// dependsOnSetback reports whether a task uses the result of an earlier task that has failed, or names one of its paths.
func (b *book) dependsOnSetback(n *node, s Scope, failed module.Setback) bool {
	earlier := b.byPath(failed.Task)
	concernsOtherHost := failed.Host != "" && failed.Host != s.Host.Name && !n.isClusterWide() // A cluster-wide task needs all hosts.
	if earlier == nil || earlier.index >= n.index || concernsOtherHost {
		return false
	}
	if slices.Contains(n.task.Handles, failed.Task) { // n exists to handle this failure.
		return false
	}
	for _, used := range n.task.refers(s.Item) {
		if usesAllItems := used.Key == ""; used.Path == failed.Task && (usesAllItems || used.Key == failed.Item) {
			return true
		}
	}
	if len(failed.Paths) == 0 {
		return false
	}
	_, value := n.argumentsOf(s)
	return depends.NamesPath(value, failed.Paths)
}

// refuseRiskAfterSetback refuses a destructive change after a failed safety check. While guests are running, it also refuses a
// disruptive change after a failed safety check or a failed disruptive task.
func (b *book) refuseRiskAfterSetback(n *node, changes []module.Change) error {
	if !n.keepsGoing() {
		return nil
	}
	for _, c := range changes {
		if setback := b.setbackThatForbids(n, c); setback != nil {
			return &module.Refusal{
				Gate: "task " + path.Base(n.task.Path),
				Saw:  "this task is risky, and " + setback.Subject + " did not succeed",
				Want: "no failures in the earlier tasks",
				Fix:  "fix the problem that the earlier task reports",
			}
		}
	}
	return nil
}

// setbackThatForbids returns the setback because of which task n must not make the change, or nil.
func (b *book) setbackThatForbids(n *node, c module.Change) *module.Setback {
	mayDestroy := c.Risk == module.RiskDestructive || c.Impact.Opaque // Opaque marks the user's own commands.
	disruptsGuests := c.Risk == module.RiskDisruptive && !b.setbacks().NoGuestRunsYet.Load()
	if !mayDestroy && !disruptsGuests {
		return nil
	}
	return b.setbacks().Find(func(setback module.Setback) bool {
		earlier := b.byPath(setback.Task)
		if earlier == nil || earlier.index > n.index {
			return false
		}
		safetyCheckFailed := setback.IsSafetyCheck && earlier != n
		disruptiveTaskFailed := setback.Failed && earlier.spec.Risk == module.RiskDisruptive // A mere refusal does not count.
		return safetyCheckFailed || (disruptsGuests && disruptiveTaskFailed)
	})
}

// recordPlanSetbacks records the planning errors of a keep_going task as setbacks. They do not block the plan.
func (p *planner) recordPlanSetbacks(n *node, tp *TaskPlan) {
	if !n.keepsGoing() {
		return
	}
	results := p.results.view()
	for _, h := range tp.Hosts {
		if !h.hasError() {
			continue
		}
		tp.Continue = true // The task's errors do not block the plan.
		scope := p.e.scope(p.b, n, p.b.host(h.Host), nil, results)
		items, _, _ := p.e.itemsOf(p.b, n, h.Host, results)
		if i := slices.IndexFunc(items, func(item *Item) bool { return item != nil && item.Key == h.Item }); i >= 0 {
			scope.Item = items[i]
		}
		p.b.recordSetback(n, scope, h.status(), oneLineReason(h.Refused, h.Error))
	}
}

// recordFinalSetbacks runs when all tasks are planned. The checks of the whole plan (runLateChecks) may have added errors to
// any task, so it visits them all again; the log ignores repetitions. It also adds the rolling blocks that cannot start.
func (p *planner) recordFinalSetbacks() {
	if !p.b.usesKeepGoing() {
		return
	}
	for i := range p.plan.Tasks {
		p.recordPlanSetbacks(p.b.byPath(p.plan.Tasks[i].Step), &p.plan.Tasks[i])
	}
	for i, block := range p.plan.Blocks {
		first := slices.IndexFunc(p.b.nodes, func(n *node) bool { return n.isInRollingBlock() && n.block.Name == block.Name })
		if block.Error != "" && first >= 0 && p.b.keepsGoingPast(p.b.nodes[first].block) {
			p.plan.Blocks[i].leftOut = true
			p.b.recordSetback(p.b.nodes[first], Scope{}, block.status(), oneLineReason(block.Refused, block.Error))
		}
	}
	p.plan.Setbacks = len(p.b.setbacks().All())
}

// oneLineReason is a problem in one line.
func oneLineReason(refused module.Refusals, text string) string {
	if len(refused) > 0 {
		text = cmp.Or(refused[0].Saw, text)
	}
	first, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return first
}

// markRepairedTasks sets node.repaired before anything runs. That field means "has a repair", and not that a repair has happened.
// Task.Handles has the paths of the tasks whose failure a task asks about.
func (b *book) markRepairedTasks() {
	for _, repair := range b.nodes {
		if repair.block == nil || len(repair.task.Handles) == 0 {
			continue
		}
		drainsHosts := b.drainTaskOf(repair.block) != nil
		if drainsHosts || repair.isDeselected() {
			continue
		}
		for _, path := range repair.task.Handles {
			if n := b.byPath(path); n != nil && n.block == repair.block && n.keepsGoing() {
				n.repaired = true
			}
		}
	}
}

// keepsGoingPast reports whether the run continues after a failure of the rolling block (case 2).
func (b *book) keepsGoingPast(block *Rolling) bool {
	stops := func(n *node) bool { return !n.keepsGoing() || n.repaired }
	return b.usesKeepGoing() && !slices.ContainsFunc(b.tasksForEachHost(block), stops)
}

// rollAndKeepGoing runs a rolling block of case 2, and reports whether the run continues.
func (r *run) rollAndKeepGoing(ctx context.Context, block *Rolling, onlyHosts []string) bool {
	ofBlock := func(s module.Setback) bool { return s.Task != "" && r.b.byPath(s.Task).block == block }
	if r.b.setbacks().Find(ofBlock) != nil { // Skip a block that has already failed in the plan.
		return true
	}
	if succeeded := r.rolling(ctx, block, onlyHosts); succeeded {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == nil || r.failure.postponed { // The block was stopped or postponed, which ends the run.
		return false
	}
	r.b.setbacks().Add(module.Setback{Subject: "rolling " + block.Name, Why: oneLineReason(nil, r.failure.Reason), Failed: true})
	r.failure = nil // The setback replaces the failure, which would end the run.
	return true
}
