package engine

import (
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that one task installs a package, and the next task reads the package's version with a command. During the plan,
// the command still prints the old version, so its result is a poor guess of what the run will see.
//
// This file marks such results as doubtful. plan_likely_choice.go reads the marks when it decides whether to show the
// changes that later tasks compute from a result.

// rateUnchangedResult sets the marks for a task n whose plan hp has no changes, but which the earlier change cause may affect.
func (p *planner) rateUnchangedResult(n *node, hp *HostPlan, cause *certainty.Change) {
	if p.isProbablyAffected(n, hp, cause) {
		p.doubtful.Store(n.task.Path, true)
	}
	// The doubt about a read-only task is slight if the run only writes files before that task.
	if isRead(hp.footprint) && p.followsOnlyFiles(n, hp) {
		p.afterFiles.Store(n.task.Path, true)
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
	isEarlier := p.comesBefore(n, hp.Host)
	otherKindOfChange := p.changed.Affecting(hp.whatItReads, func(c *certainty.Change) bool {
		writesFiles := c.Reach == traits.Listed && len(c.Paths) > 0
		return isEarlier(c) && !writesFiles
	})
	return otherKindOfChange == nil
}
