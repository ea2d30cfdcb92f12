package engine

import (
	"fmt"
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// With keep_going, a run continues past failed tasks, and lists them as setbacks in book.ledger. Three rules keep the later
// tasks from doing harm:
//
//  1. A task is skipped if it needs something that has failed: the guest in which it runs, a task whose result it uses, or a
//     task that creates one of its paths.
//  2. A destructive change is refused after a failed safety check.
//  3. While guests are running, a disruptive change is refused after a failed safety check or a failed disruptive task.

// checkDependencies returns an error if the task must be skipped because a dependency has failed.
func (b *book) checkDependencies(n *node, s Scope) error {
	if lacks := b.failedDependency(n, s); lacks != nil {
		return fmt.Errorf("the task depends on %s, which was skipped", lacks.Subject)
	}
	return nil
}

// failedDependency returns the setback of something that the task needs, or nil.
func (b *book) failedDependency(n *node, s Scope) *salvage.Setback {
	if !n.keepsGoing() || s.Host == nil {
		return nil
	}
	if g := s.Host.Guest; g != nil && b.ledger.Guest(g.ID) != nil {
		return b.ledger.Guest(g.ID)
	}
	return b.ledger.Find(func(failed salvage.Setback) bool { return b.dependsOnSetback(n, s, failed) })
}

// dependsOnSetback reports whether a task uses the result of an earlier task that has failed, or names one of its paths.
func (b *book) dependsOnSetback(n *node, s Scope, failed salvage.Setback) bool {
	earlier := b.byPath(failed.Task)
	concernsOtherHost := failed.Host != "" && failed.Host != s.Host.Name && !n.whole() // A cluster-wide task needs all hosts.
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
		destroys := c.Risk == module.RiskDestructive || c.Impact.Opaque                // The user's own commands may do anything.
		disrupts := c.Risk == module.RiskDisruptive && !b.ledger.NoGuestRunsYet.Load() // NoGuestRunsYet means that no guest runs yet.
		if !destroys && !disrupts {
			continue
		}
		warning := b.ledger.Find(func(s salvage.Setback) bool {
			failed := b.byPath(s.Task)
			if failed == nil || failed.index > n.index {
				return false
			}
			hasDisrupted := s.Failed && failed.spec.Risk == module.RiskDisruptive // Failed is false for a mere refusal.
			isOtherSafetyCheck := s.IsSafetyCheck && failed != n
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
