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
	"github.com/pxrun/pxrun/internal/plan/salvage"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// With keep_going, a failed task does not end the run. The recovery of a cluster, for example, should restore every guest
// that it can. Each such failure is recorded as a setback in book.ledger. A later task (node) is skipped if it depends on
// the failed task (checkDependencies), and refused if it is risky (refuseRiskAfterSetback). At the end, setbackError still
// fails the run.

// keepsGoing reports whether the run continues after the task fails.
func (n *node) keepsGoing() bool { return n.task.OnFailure == KeepGoing }

// tryItem calls do to run an item, unless planning the item has failed. It records the failure of a keep_going task as
// a setback.
func (r *run) tryItem(n *node, subject string, item *Item, do func() error) error {
	planned := r.approved.of(n.task.Path, subject, cmp.Or(item, &Item{}).Key)
	// The plan has gone on without this task or this host. Only a cluster-wide task (whole) has no host to leave out.
	laterPlansAssumeFailure := n.keepsGoing() || !n.whole()
	failedInPlan := planned != nil && planned.Error != "" && !planned.replaysFailure
	if laterPlansAssumeFailure && failedInPlan {
		if len(planned.Refused) > 0 {
			return planned.Refused
		}
		return safeguardError{errors.New(planned.Error)}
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

// initSetbacks creates the list of setbacks if any task uses keep_going.
func (b *book) initSetbacks() {
	if slices.ContainsFunc(b.nodes, (*node).keepsGoing) {
		b.ledger = &salvage.SetbackLog{}
	}
}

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
		Subject: "task " + strings.TrimPrefix(n.task.Path, b.rb.Name+"/"),
		Why:     why,
		Failed:  status != event.Refused,
		Task:    n.task.Path,
		Args:    args,
		Makes:   depends.Describe(n.task.Module, label, value, nil).Makes,
		Paths:   depends.Paths(n.task.Module, label, value),
		Guards:  traits.Of(n.task.Module).Guards,
		After:   b.failedDependency(n, s),
	}
	if s.Item != nil {
		setback.Item = s.Item.Key
		setback.Subject += "[" + s.Item.Key + "]"
	}
	if s.Host != nil && !n.whole() && !n.once() {
		setback.Host = s.Host.Name
	}
	b.ledger.Add(setback)
}

// failedDependency returns the setback of something that the task needs: a task that it refers to, a task that creates
// one of its paths, or the guest in which it runs. It returns nil if there is none.
func (b *book) failedDependency(n *node, s Scope) *salvage.Setback {
	if !n.keepsGoing() || s.Host == nil {
		return nil
	}
	if g := s.Host.Guest; g != nil && b.ledger.Guest(g.ID) != nil {
		return b.ledger.Guest(g.ID)
	}
	return b.ledger.Find(func(failed salvage.Setback) bool {
		earlier := b.byPath(failed.Task)
		elsewhere := failed.Host != "" && failed.Host != s.Host.Name && !n.whole()
		if earlier == nil || earlier.index >= n.index || elsewhere {
			return false
		}
		if slices.Contains(n.task.Handles, failed.Task) { // n exists to handle this failure
			return false
		}
		refers := slices.ContainsFunc(n.task.refers(s.Item), func(r Ref) bool {
			return r.Path == failed.Task && (r.Key == "" || r.Key == failed.Item)
		})
		if refers || len(failed.Paths) == 0 {
			return refers
		}
		_, value := n.argumentsOf(s)
		return depends.NamesPath(value, failed.Paths)
	})
}

// checkDependencies returns an error if the task must be skipped because a dependency has failed.
func (b *book) checkDependencies(n *node, s Scope) error {
	if lacks := b.failedDependency(n, s); lacks != nil {
		return fmt.Errorf("the task depends on %s, which was skipped", lacks.Subject)
	}
	return nil
}

// refuseRiskAfterSetback refuses harmful changes after a failure that would have ended a run without keep_going. After
// a failed safety check, it refuses destructive changes. If guests are running, it also refuses disruptive changes
// after a failed safety check or a failed disruptive task.
func (b *book) refuseRiskAfterSetback(n *node, changes []module.Change) error {
	if !n.keepsGoing() {
		return nil
	}
	for _, c := range changes {
		destroys := c.Risk == module.RiskDestructive || c.Impact.Opaque          // The user's own commands may do anything.
		disrupts := c.Risk == module.RiskDisruptive && !b.ledger.Lifeless.Load() // Lifeless means that no guest runs yet.
		if !destroys && !disrupts {
			continue
		}
		warning := b.ledger.Find(func(s salvage.Setback) bool {
			failed := b.byPath(s.Task)
			if failed == nil || failed.index > n.index {
				return false
			}
			hasDisrupted := s.Failed && failed.spec.Risk == module.RiskDisruptive
			isOtherSafetyCheck := s.Guards && failed != n
			return isOtherSafetyCheck || (disrupts && hasDisrupted)
		})
		if warning != nil {
			return &module.Refusal{
				Gate: "task " + path.Base(n.task.Path),
				Saw:  "this task is risky, and " + warning.Subject + " did not succeed",
				Want: "no failures in the earlier tasks",
				Fix:  "fix the problem that the earlier task reports",
			}
		}
	}
	return nil
}

// goesOnAfter reports whether a task's other items and hosts are tried after an error.
func (n *node) goesOnAfter(err error) bool {
	if n.task.OnFailure == Ignore {
		return n.handlesError(err)
	}
	endsWorkOnHost := n.block != nil && !n.repaired // See markRepairedTasks.
	return n.keepsGoing() && !endsWorkOnHost && isFailure(statusOf(err))
}

// markRepairedTasks marks the tasks of rolling blocks whose failure a later task of the block handles. Any other failure there
// ends the work on its host, and so does every failure in a block that takes nodes out of service.
func (b *book) markRepairedTasks() {
	for _, repair := range b.nodes {
		if repair.block == nil || len(repair.task.Handles) == 0 {
			continue
		}
		roller, _ := b.roller(repair.block)
		takesNodesOut, isExcluded := roller != nil, repair.left != ""
		if takesNodesOut || isExcluded {
			continue
		}
		for _, path := range repair.task.Handles {
			if n := b.byPath(path); n != nil && n.block == repair.block && n.keepsGoing() {
				n.repaired = true
			}
		}
	}
}

// staysInRun reports whether a failed host takes part in later tasks. An unreachable host that is not a Proxmox VE
// node is dropped, because every task would wait for it.
func (r *run) staysInRun(n *node, host string, o *outcome) bool {
	silent := o.status == event.Unreachable && !n.whole() && r.b.host(host).Node == nil
	return isPartial(o.err) || (n.keepsGoing() && !silent)
}

// keepsGoingPast reports whether the run continues after a failure of the rolling block.
func (b *book) keepsGoingPast(block *Rolling) bool {
	stops := func(n *node) bool { return !n.keepsGoing() || n.repaired }
	return b.ledger != nil && !slices.ContainsFunc(b.under(&Parallel{Steps: block.Steps}), stops)
}

// rollAndKeepGoing runs a rolling block whose tasks all use keep_going. A failure ends the block, but not the run. It
// reports whether the run continues.
func (r *run) rollAndKeepGoing(ctx context.Context, block *Rolling, only []string) bool {
	ofBlock := func(s salvage.Setback) bool { return s.Task != "" && r.b.byPath(s.Task).block == block }
	if r.b.ledger.Find(ofBlock) != nil { // Skip a block that has already failed in the plan.
		return true
	}
	if succeeded := r.rolling(ctx, block, only); succeeded {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == nil || r.failure.postponed {
		return false
	}
	r.b.ledger.Add(salvage.Setback{Subject: "rolling " + block.Name, Why: oneLineReason(nil, r.failure.Reason), Failed: true})
	r.failure = nil // The setback replaces the failure, which would end the run.
	return true
}

// setbackError returns the final error of a run that has continued past failures, or nil if there were none.
func (r *run) setbackError() *RunError {
	all := r.b.ledger.All()
	if len(all) == 0 {
		return nil
	}
	status := event.Refused
	if r.b.findings.changes.Load() > 0 || slices.ContainsFunc(all, func(s salvage.Setback) bool { return s.Failed }) {
		status = event.Failed
	}
	var subjects []string
	for _, setback := range all {
		subjects = lists.AppendNew(subjects, setback.Subject)
	}
	return &RunError{Status: status, Reason: "the run continued without " + humanize.Few(subjects, 5)}
}
