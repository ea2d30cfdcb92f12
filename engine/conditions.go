package engine

import (
	"github.com/pxrun/pxrun/internal/plan/certainty"
)

// The planner reads the hosts before any task has run. If one task installs a package and the next edits that package's
// config file, the plan of the second task describes a state that will be gone by then. Such a plan is marked as
// conditional: "if needed after task install" (ADR 123).
//
// The planner takes two steps for each task n on each host:
//
//  1. evidenceOf stores the task's footprint (what it reads, writes and deletes) in the task's plan hp. It then searches
//     p.changed, the possible changes so far, for a cause: a change that may affect what the task reads.
//  2. If there is a cause, makeConditional marks hp. If the task deletes an object that does not exist yet, it also adds
//     that deletion to hp, because an approval covers only the deletions that the plan shows.

// evidenceOf returns the inputs of certainty.Decide for c, which is the task as evaluated for the host s.
func (p *planner) evidenceOf(n *node, s *subject, c *call, hp *HostPlan) certainty.Evidence {
	hasUnknownPart := c.unknown != "" // That part is either the task's `when` condition, or else its arguments.
	evidence := certainty.Evidence{UnknownArguments: hasUnknownPart && !c.unknownCondition, UnknownCondition: c.unknownCondition}
	if !p.plan.Conditional { // The plans of older versions mark no conditions.
		return evidence
	}
	if c.runs() {
		hp.footprint = n.footprint(c.args)
		hp.whatItReads = n.readerOf(s.machines[0].Name, hp.footprint)
	}
	evidence.Cause = p.findEarlierCause(n, s.name, hp.whatItReads)
	// The footprint of a general-purpose module, such as file, already has the deletion. For others, the arguments show it.
	if evidence.Cause != nil && c.args != nil && !n.usesGeneralModule() {
		hp.footprint.Deletion = n.deletionOf(n.task.Module.Args().Encode(c.args))
	}
	return evidence
}

// findEarlierCause returns an earlier change that may affect what the task reads, or else the host facts that its
// expressions use. It returns nil if there is no such change.
func (p *planner) findEarlierCause(n *node, host string, reads certainty.Reader) *certainty.Change {
	isEarlier := p.comesBefore(n, host)
	if change := p.changed.Affecting(reads, isEarlier); change != nil {
		return change
	}
	if n.task.NeedsFacts {
		return n.changeOfFacts(host, p.changed.Affecting, isEarlier)
	}
	return nil
}

// comesBefore returns a filter for the changes that precede a task on a host: those of earlier tasks, and those of the
// task's own earlier items.
func (p *planner) comesBefore(n *node, host string) func(*certainty.Change) bool {
	return func(c *certainty.Change) bool {
		sameTask := c.Task == n.index
		sameRollingBlock := n.isInRollingBlock() && p.b.nodes[c.Task].block == n.block
		if !sameTask && !sameRollingBlock {
			return c.Task < n.index
		}
		// Within one task or rolling block, pve2 may come before or after pve1, so only the host's own changes are known to be
		// earlier. markConcurrent deals with the others. A delegated task counts them all, since hosts may share the delegate.
		isForThisHost := c.Subject == host
		return c.Task <= n.index && (isForThisHost || n.isDelegated())
	}
}

// makeConditional marks a plan as one that an earlier change may affect.
func (p *planner) makeConditional(n *node, hp *HostPlan, cause *certainty.Change) {
	earlier := p.b.nodes[cause.Task]
	hp.Condition = "if needed after task " + earlier.task.Name
	// Only the run knows the task's result, and the value that a debug task prints.
	hp.result = nil
	hp.Printed = ""
	if len(hp.Changes) > 0 {
		return
	}
	p.rateUnchangedResult(n, hp, cause) // This notes how doubtful the prediction "no changes" is.
	if hp.footprint.Deletion != "" {
		hp.Condition = "if it exists after task " + earlier.task.Name
		hp.Changes = announceDeletion(hp)
	}
}
