package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A claim is the value that a task requires for a field of an object, and its owner is that task (node) and host. If an earlier
// claim (was) and a later one (now) conflict, this file tells a mistake from a deliberate sequence, such as "stop the service,
// run a command, start the service", and words the advice for a mistake.
//
// A module may attach two texts to a claim. Fix makes every conflict a mistake. Advice only replaces the general wording.

// conflictFix returns advice on resolving a conflict, or "" if the later claim may override the earlier one.
func (b *book) conflictFix(was, now ownedClaim) string {
	if was.Fix != "" { // The module allows no override of this claim.
		return was.Fix
	}
	if fix := b.fixForUnorderedClaims(was.owner, now.owner); fix != "" {
		return fix
	}
	if b.isDeliberateOverride(was, now) {
		return ""
	}
	const generalAdvice = "set the value in only one task. If the first value is temporary, add a task that uses this value " +
		"(such as a command or a pause) between the two tasks"
	return cmp.Or(was.Advice, now.Advice, generalAdvice)
}

// fixForUnorderedClaims returns the advice for claims that cannot be a sequence, because they come from one task or from
// parallel tasks. For other claims it returns "".
func (b *book) fixForUnorderedClaims(first, second claimOwner) string {
	sameTask := first.node == second.node
	switch {
	case sameTask && first.host != second.host:
		return "the hosts share this setting: use the same value for all hosts, or set run_once = true"
	case sameTask:
		return "give each for_each item its own object, or declare the whole object in one task without for_each"
	case runInParallel(b.rb.Steps, first.node.task, second.node.task):
		return "the tasks run at the same time: set the value in only one task"
	}
	return ""
}

// isDeliberateOverride reports whether two tasks look like a sequence.
func (b *book) isDeliberateOverride(was, now ownedClaim) bool {
	first, second := was.owner.node, now.owner.node
	sameModule := first.spec.Name == second.spec.Name
	// Two tasks of one module visibly set the same thing, as "stop" and "start" do. That is enough, unless the object
	// normally belongs to a single task (SingleTask), as a VM does.
	if sameModule && !now.SingleTask {
		return true
	}
	// An action between the two tasks, such as a command, may need the first value.
	actionsBetween := lists.Filter(b.nodes[first.index+1:second.index], (*node).performsAction)
	if sameModule {
		return len(actionsBetween) > 0
	}
	// Different modules easily overlap by accident, so the action must be related to the first task.
	return slices.ContainsFunc(actionsBetween, func(action *node) bool { return action.mayBeRelatedTo(first) })
}

// mayBeRelatedTo is false for a follow-up that only reacts to other tasks, such as a restart after an unrelated file.
func (n *node) mayBeRelatedTo(other *node) bool {
	mayShareCondition := other.task.When != nil
	return !n.hasFollowUpSources() || mayShareCondition || slices.Contains(n.task.Follows, other.task.Path)
}

// describeConflict formats two contradicting claims, with the source positions of their tasks.
func describeConflict(was, now ownedClaim) string {
	describe := func(o ownedClaim) string {
		if was.owner.node == now.owner.node && was.owner.host != now.owner.host {
			return fmt.Sprintf("task %s requires %s for %s", o.owner, o.Claim, o.owner.host)
		}
		return fmt.Sprintf("task %s requires %s", o.owner, o.Claim)
	}
	return describe(was) + "\n" + describe(now)
}
