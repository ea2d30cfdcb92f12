package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// The plan of a task (node) is conditional if an earlier task may change what it reads. After planning each task, the planner
// therefore adds the task's possible changes to planner.changed. These are its planned changes, and, if the plan is not
// certain, everything that its footprint allows it to write. acts omits the changes that only ask a question.

// recordPossibleChanges records what a task may change for a host and item, for the tasks and items after it.
func (p *planner) recordPossibleChanges(n *node, s *subject, hp *HostPlan, item *Item) {
	if hp.failsForCertain() {
		return
	}
	if len(acts(hp.Changes)) > 0 || hp.Deferred != "" {
		p.fresh.add(n, s.name) // A resume may have to repeat completed tasks after this one.
	}
	// The plans of older versions mark no conditions. s.on lists the machines on which the task acts.
	if !p.plan.Conditional || len(s.machines) == 0 {
		return
	}
	skippedForNow := hp.Skipped != "" && hp.Condition != ""
	if hp.Deferred != "" || skippedForNow { // Derive the footprint from the arguments that are known.
		args, _ := n.argumentsOf(p.e.scope(p.b, n, p.b.host(s.name), item, p.results.view()))
		hp.footprint = n.footprint(args)
		hp.whatItReads = n.readerOf(s.machines[0].Name, hp.footprint)
	}
	p.addChanges(n, hp)
}

// addChanges adds the planned changes of hp to p.changed. If the changes are not certain, everything that the task's
// footprint can write counts as changed.
func (p *planner) addChanges(n *node, hp *HostPlan) {
	wholeFootprint := p.b.changeOf(n, hp.Host, hp.whatItReads.Host, hp.footprint)
	// A conditional task may do more than planned if its module is a general-purpose one, or if its inputs were guessed.
	mayDoMore := hp.Condition != "" && (n.usesGeneralModule() || hp.guessed)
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
