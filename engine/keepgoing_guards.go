package engine

import (
	"fmt"
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// With keep_going, a run continues past a failed task. But if the task that mounts /mnt/backup has failed, a later task
// must not write into that folder. So the run lists each failure or refusal as a setback, and checks each
// later task (a node) against that list:
//
//  1. A task is skipped if it needs something that has failed: the guest in which it runs, a task whose result it uses, or a
//     task that creates one of its paths.
//  2. A destructive change is refused after a failed safety check.
//  3. While guests are running, a disruptive change is refused after a failed safety check or a failed disruptive task.

// checkDependencies applies rule 1. It returns an error if the task must be skipped.
func (b *book) checkDependencies(n *node, s Scope) error {
	if setback := b.failedDependency(n, s); setback != nil {
		return fmt.Errorf("the task depends on %s, which was skipped", setback.Subject)
	}
	return nil
}

// failedDependency returns the setback of something that the task needs, or nil.
func (b *book) failedDependency(n *node, s Scope) *salvage.Setback {
	if !n.keepsGoing() || s.Host == nil {
		return nil
	}
	if g := s.Host.Guest; g != nil && b.setbacks().Guest(g.ID) != nil {
		return b.setbacks().Guest(g.ID)
	}
	return b.setbacks().Find(func(failed salvage.Setback) bool { return b.dependsOnSetback(n, s, failed) })
}

// dependsOnSetback reports whether a task uses the result of an earlier task that has failed, or names one of its paths.
func (b *book) dependsOnSetback(n *node, s Scope, failed salvage.Setback) bool {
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

// refuseRiskAfterSetback applies rules 2 and 3 to the changes of a task.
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
func (b *book) setbackThatForbids(n *node, c module.Change) *salvage.Setback {
	mayDestroy := c.Risk == module.RiskDestructive || c.Impact.Opaque // Opaque marks the user's own commands.
	disruptsGuests := c.Risk == module.RiskDisruptive && !b.setbacks().NoGuestRunsYet.Load()
	if !mayDestroy && !disruptsGuests {
		return nil
	}
	return b.setbacks().Find(func(setback salvage.Setback) bool {
		earlier := b.byPath(setback.Task)
		if earlier == nil || earlier.index > n.index {
			return false
		}
		safetyCheckFailed := setback.IsSafetyCheck && earlier != n
		disruptiveTaskFailed := setback.Failed && earlier.spec.Risk == module.RiskDisruptive // A mere refusal does not count.
		return safetyCheckFailed || (disruptsGuests && disruptiveTaskFailed)
	})
}
