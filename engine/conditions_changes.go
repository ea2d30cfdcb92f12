package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// The plan of a task (node) is conditional if an earlier task may change what it reads. After planning each task, the planner
// therefore adds the task's possible changes to planner.changed. These are its planned changes, and, if the plan is not
// certain, everything that its footprint allows it to write.

// recordPossibleChanges records what a task may change for a host and item, for the tasks and items after it.
func (p *planner) recordPossibleChanges(n *node, s *subject, hp *HostPlan, item *Item) {
	if hp.failsForCertain() {
		return
	}
	if len(withoutQuestions(hp.Changes)) > 0 || hp.isDeferred() {
		p.fresh.add(n, s.name) // p.fresh has the new changes of a resume, after which completed tasks may have to run again.
	}
	if !p.considersEarlierTasks() || len(s.machines) == 0 {
		return
	}
	skippedForNow := hp.isSkipped() && hp.isConditional() // An earlier change may yet make its "when" true.
	if hp.isDeferred() || skippedForNow {                 // Derive the footprint from the arguments that are known.
		args, _ := n.argumentsOf(p.e.scope(p.b, n, p.b.host(s.name), item, p.results.view()))
		hp.setFootprint(n, s.machines[0].Name, args)
	}
	p.addChanges(n, hp)
}

// addChanges adds the planned changes of hp to p.changed. If the changes are not certain, everything that the task's
// footprint can write counts as changed.
func (p *planner) addChanges(n *node, hp *HostPlan) {
	plannedFor, actsOn := hp.Host, hp.whatItReads.Host // They differ if the task is delegated.
	wholeFootprint := p.b.changeOf(n, plannedFor, actsOn, hp.footprint)
	// A conditional task may do more than planned if its module is a general-purpose one, or if its inputs were guessed.
	mayDoMore := hp.isConditional() && (n.usesGeneralModule() || hp.guessed)
	if hp.isDeferred() || mayDoMore {
		p.changed.Add(wholeFootprint)
	}
	for _, c := range withoutQuestions(hp.Changes) {
		change := p.b.changeOf(n, plannedFor, c.Host, hp.footprint)
		// A change in place lets no path appear or disappear. A new target for a symbolic link may do both, below the link.
		change.InPlace = c.Action == module.Update && !hp.footprint.Link
		// Reach is how much of the host a change may alter. Some changes know that better than their task's footprint.
		switch {
		case c.Impact.Opaque || isFromHook(c): // a command or script
			change.Reach = traits.Anything
		case c.Setting: // only configuration
			change.Reach = traits.Objects
		case c.CacheOnly: // A refresh of the package lists, for example, alters at most the paths that the task names.
			change.Reach = traits.Listed
		}
		p.changed.Add(change)
	}
}
