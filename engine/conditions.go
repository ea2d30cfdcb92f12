package engine

import (
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// The planner reads the hosts before any task has run. If one task installs a package and the next edits that package's
// config file, the plan of the second task describes a state that will be gone by then. Such a plan is marked as
// conditional: "if needed after task install" (ADR 123).
//
// For each task (node) and host (subject), evidenceOf searches for a cause: an earlier change that may affect what the task
// reads. If there is one, the planner calls makeConditional.
//
// A task's footprint says what it reads and writes, and its reader is the reading part on one host. planner.changed has the
// possible changes so far, and Affecting(reader, filter) returns one that passes the filter and affects the reader, or nil.

// evidenceOf returns the inputs of certainty.Decide for an evaluated task c: which of its parts are unknown, and the cause.
// It also stores the task's footprint in hp.
func (p *planner) evidenceOf(n *node, s *subject, c *call, hp *HostPlan) certainty.Evidence {
	evidence := certainty.Evidence{UnknownArguments: c.unknown != "" && !c.unknownCondition, UnknownCondition: c.unknownCondition}
	if !p.plan.Conditional { // The plans of older versions mark no conditions.
		return evidence
	}
	if c.runs() {
		hp.footprint = n.footprint(c.args)
		hp.whatItReads = n.readerOf(s.machines[0].Name, hp.footprint)
	}
	earlier := p.comesBefore(n, s.name)
	evidence.Cause = p.changed.Affecting(hp.whatItReads, earlier)
	if evidence.Cause == nil && n.task.NeedsFacts {
		evidence.Cause = n.changeOfFacts(s.name, p.changed.Affecting, earlier)
	}
	// makeConditional needs to know what the task deletes. Only general-purpose modules declare that in their footprint.
	if evidence.Cause != nil && c.args != nil && !n.usesGeneralModule() {
		hp.footprint.Deletion = n.deletionOf(n.task.Module.Args().Encode(c.args))
	}
	return evidence
}

// comesBefore returns a filter for the changes that are certain to precede a task on a host: those of earlier tasks, and of
// its own earlier items.
func (p *planner) comesBefore(n *node, host string) func(*certainty.Change) bool {
	return func(c *certainty.Change) bool {
		sameTask := c.Task == n.index
		sameRollingBlock := n.isInRollingBlock() && p.b.nodes[c.Task].block == n.block
		if sameTask || sameRollingBlock { // Other hosts have no fixed order here, and are left to markConcurrent.
			return c.Task <= n.index && (c.Subject == host || n.isDelegated())
		}
		return c.Task < n.index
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
	p.rateUnchangedResult(n, hp, cause)
	// The object to delete may exist by then, and an approval covers only the deletions that the plan shows.
	if deletes := hp.footprint.Deletion != ""; deletes {
		hp.Condition = "if it exists after task " + earlier.task.Name
		hp.Changes = announceDeletion(hp)
	}
}

// rateUnchangedResult is for a conditional task that has nothing to do now. The plan shows the likely changes of later tasks
// by assuming that this result will hold, so it must know where that is a poor guess.
func (p *planner) rateUnchangedResult(n *node, hp *HostPlan, cause *certainty.Change) {
	if p.isProbablyAffected(n, hp, cause) {
		p.doubtful.Store(n.task.Path, true) // The result will probably differ.
	}
	if isRead(hp.footprint) && p.followsOnlyFiles(n, hp) {
		p.afterFiles.Store(n.task.Path, true) // The only reason for doubt is that earlier tasks write files.
	}
}

// isProbablyAffected reports whether the earlier changes probably alter what a task finds, and not just possibly.
func (p *planner) isProbablyAffected(n *node, hp *HostPlan, cause *certainty.Change) bool {
	if hp.footprint.Reads == traits.Anything {
		return true
	}
	writesNamedPaths := cause.Reach == traits.Listed
	sameModule := p.b.nodes[cause.Task].spec.Name == n.spec.Name
	return writesNamedPaths || sameModule
}

// followsOnlyFiles reports whether all earlier changes that may affect a task only write files.
func (p *planner) followsOnlyFiles(n *node, hp *HostPlan) bool {
	earlier := p.comesBefore(n, hp.Host)
	return p.changed.Affecting(hp.whatItReads, func(c *certainty.Change) bool {
		writesFiles := c.Reach == traits.Listed && len(c.Paths) > 0
		return earlier(c) && !writesFiles
	}) == nil
}
