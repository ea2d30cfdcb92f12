package engine

import (
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The planner reads the hosts before any task has run. If one task installs a package and the next edits that package's
// config file, the plan of the second task describes a state that will be gone by then. Such a plan is marked as
// conditional: "if needed after task install" (ADR 123).
//
// The planner takes three steps for each task (node) and host (subject). evidenceOf searches planner.changed for a cause: an
// earlier change that may affect what the task reads. If there is one, makeConditional marks the plan. recordPossibleChanges
// then adds the task's own changes to planner.changed, for the later tasks. A task's footprint says what it reads and
// writes, and package certainty has the rules for comparing footprints.

// evidenceOf returns the inputs of certainty.Decide for an evaluated task c: which of its parts are unknown, and the cause.
// It also stores the task's footprint in hp.
func (p *planner) evidenceOf(n *node, s *subject, c *call, hp *HostPlan) certainty.Evidence {
	evidence := certainty.Evidence{UnknownArguments: c.unknown != "" && !c.unknownCondition, UnknownCondition: c.unknownCondition}
	if !p.plan.Conditional {
		return evidence
	}
	if c.runs() {
		hp.footprint = n.footprint(c.args)
		hp.reader = n.readerOf(s.on[0].Name, hp.footprint)
	}
	earlier := p.comesBefore(n, s.name)
	evidence.Cause = p.changed.Affecting(hp.reader, earlier)
	if evidence.Cause == nil && n.task.NeedsFacts {
		evidence.Cause = n.changeOfFacts(s.name, p.changed.Affecting, earlier)
	}
	if evidence.Cause != nil && c.args != nil && !n.isGeneral() {
		hp.footprint.Deletion = n.deletionOf(n.task.Module.Args().Encode(c.args))
	}
	return evidence
}

// comesBefore selects the changes that are certain to precede a task on a host: those of earlier tasks, and of its own
// earlier items. The other hosts of a rolling block have no fixed order, and are left to markConcurrent.
func (p *planner) comesBefore(n *node, host string) func(*certainty.Change) bool {
	return func(c *certainty.Change) bool {
		sameBlock := n.block != nil && p.b.nodes[c.Task].block == n.block
		if c.Task == n.index || sameBlock {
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
	// The task has nothing to do now. Note how far later tasks can trust that result: see plan_likely.go.
	if p.isProbablyAffected(n, hp, cause) {
		p.doubtful.Store(n.task.Path, true)
	}
	if isRead(hp.footprint) && p.followsOnlyFiles(n, hp) {
		p.afterFiles.Store(n.task.Path, true)
	}
	if hp.footprint.Deletion != "" { // An approval covers only the deletions that the plan shows.
		hp.Condition = "if it exists after task " + earlier.task.Name
		hp.Changes = announceDeletion(hp)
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
	return p.changed.Affecting(hp.reader, func(c *certainty.Change) bool {
		writesFiles := c.Reach == traits.Listed && len(c.Paths) > 0
		return earlier(c) && !writesFiles
	}) == nil
}

// mayBeFixed reports whether an earlier change may remove the reason why a task cannot be planned. The modules for
// Proxmox VE's objects decide that themselves, and so does a module that refuses.
func (p *planner) mayBeFixed(n *node, hp *HostPlan, cause *certainty.Change, err error) bool {
	if cause == nil || !n.isGeneral() || errors.As(err, new(*PanicError)) {
		return false
	}
	if n.spec.Purpose == module.Check { // an assertion about facts, or a wait
		return statusOf(err) != event.Unreachable
	}
	return cause.IsDirect() && cause.Affects(hp.reader) && statusOf(err) == event.Failed
}

func (p *planner) describeCurrentFailure(cause *certainty.Change, err error) string {
	return fmt.Sprintf("the task would fail now, and is checked again after task %s: %s",
		p.b.nodes[cause.Task].task.Name, oneLineReason(refusals(err), transport.Explain(err)))
}

// recordPossibleChanges records what a task may change for a host and item, for the tasks and items after it.
func (p *planner) recordPossibleChanges(n *node, s *subject, hp *HostPlan, item *Item) {
	if hp.failsForCertain() {
		return
	}
	if len(acts(hp.Changes)) > 0 || hp.Deferred != "" {
		p.fresh.add(n, s.name) // A resume may have to repeat completed tasks after this one.
	}
	if !p.plan.Conditional || len(s.on) == 0 {
		return
	}
	skippedForNow := hp.Skipped != "" && hp.Condition != ""
	if hp.Deferred != "" || skippedForNow { // Derive the footprint from the arguments that are known.
		args, _ := n.argumentsOf(p.e.scope(p.b, n, p.b.host(s.name), item, p.results.view()))
		hp.footprint = n.footprint(args)
		hp.reader = n.readerOf(s.on[0].Name, hp.footprint)
	}
	p.addChanges(n, hp)
}

// addChanges adds the planned changes of hp to p.changed. If the changes are not certain, everything that the task's
// footprint can write counts as changed.
func (p *planner) addChanges(n *node, hp *HostPlan) {
	wholeFootprint := p.b.changeOf(n, hp.Host, hp.reader.Host, hp.footprint)
	mayDoMore := hp.Condition != "" && (n.isGeneral() || hp.guessed)
	if hp.Deferred != "" || mayDoMore {
		p.changed.Add(wholeFootprint)
	}
	for _, c := range acts(hp.Changes) {
		change := p.b.changeOf(n, hp.Host, c.Host, hp.footprint)
		change.InPlace = c.Action == module.Update && !hp.footprint.Link
		// Reach is how much of the host a change may alter. Some changes know that better than their task's footprint.
		switch {
		case c.Impact.Opaque || c.Hook != "": // a command or script
			change.Reach = traits.Anything
		case c.Setting: // only configuration
			change.Reach = traits.Objects
		case c.CacheOnly:
			change.Reach = traits.Listed
		}
		p.changed.Add(change)
	}
}
