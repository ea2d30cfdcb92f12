package engine

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/salvage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// With keep_going, a failed task does not end the run. The recovery of a cluster, for example, should restore every guest
// that it can. Each such failure is recorded as a setback of the run. A later task (node) is skipped if it depends on
// the failed task (checkDependencies), and refused if it is risky (refuseRiskAfterSetback). At the end, setbackError still
// fails the run.
//
// A module can do the same within one task, by marking changes as Independent, such as the restores of different guests. If
// one fails, the others are still made, and the task ends with a partialError. No setback is recorded here for that error.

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
		b.ledger = &salvage.SetbackLog{}
	}
}

// setbacks returns the failures that the run has continued past. It is nil unless a task uses keep_going.
func (b *book) setbacks() *salvage.SetbackLog { return b.ledger }

func (b *book) usesKeepGoing() bool { return b.setbacks() != nil }

// SetbackLog implements salvage.Keeper.
func (t *target) SetbackLog() *salvage.SetbackLog { return t.b.ledger }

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
	setback := salvage.Setback{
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
	if hasChangedAnything || slices.ContainsFunc(all, func(s salvage.Setback) bool { return s.Failed }) {
		status = event.Failed
	}
	var subjects []string
	for _, setback := range all {
		subjects = lists.AppendNew(subjects, setback.Subject)
	}
	return &RunError{Status: status, Reason: "the run continued without " + humanize.Few(subjects, 5)}
}
