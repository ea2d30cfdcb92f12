package engine

import (
	"github.com/pxrun/pxrun/internal/plan/certainty"
)

// The planner reads the hosts before any task has run. If one task installs a package and the next edits that package's
// config file, the plan of the second task describes a state that will be gone by then. Such a plan is marked as
// conditional: "if needed after task install" (ADR 123).
//
// The installation is the cause: an earlier change that may affect what the task reads. The planner looks for a cause in
// p.changed, which has the possible changes of all tasks so far.

// setFootprintAndFindCause stores in hp what the call c reads, writes and deletes. It returns the cause, or nil.
func (p *planner) setFootprintAndFindCause(n *node, s *subject, c *call, hp *HostPlan) *certainty.Change {
	if !p.considersEarlierTasks() {
		return nil
	}
	if c.runs() {
		hp.setFootprint(n, s.machines[0].Name, c.args)
	}
	cause := p.findEarlierCause(n, s.name, hp.whatItReads)
	// makeConditional needs the deletion. Only general-purpose modules, such as file, put it in the footprint themselves.
	if cause != nil && c.args != nil && !n.usesGeneralModule() {
		hp.footprint.Deletion = n.deletionOf(n.task.Module.Args().Encode(c.args))
	}
	return cause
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
	// The earlier task may create the object that this task deletes. An approval covers only the deletions in the plan.
	if hp.footprint.Deletion != "" {
		hp.Condition = "if it exists after task " + earlier.task.Name
		hp.Changes = announceDeletion(hp)
	}
}
