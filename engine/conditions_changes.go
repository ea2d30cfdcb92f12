package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that one task installs nginx, and the next edits nginx.conf. The plan of the second task is conditional, because the
// first may change what it reads. To notice this, the planner adds each task (node) that it has planned to two lists:
//
//   - p.changed has what the tasks so far may change. Later tasks compare their reads with it.
//   - p.fresh has the tasks that have work to do. In a resume, finished tasks after them may have to run again.
//
// A question to the user is also planned as a change, but counts for neither list. A deferred task counts for both, because it
// can be planned only when the run reaches it.

// recordPossibleChanges records what a task may change for a host and item, for the tasks and items after it.
func (p *planner) recordPossibleChanges(n *node, s *subject, hp *HostPlan, item *Item) {
	if hp.failsForCertain() {
		return
	}
	if len(withoutQuestions(hp.Changes)) > 0 || hp.isDeferred() {
		p.fresh.add(n, s.name)
	}
	// A drift check or an older version's plan has no conditional tasks, and a task that acts on no machine changes nothing.
	if !p.considersEarlierTasks() || len(s.machines) == 0 {
		return
	}
	// A skipped task may still run if an earlier change makes its "when" true. As for a deferred task, its footprint is derived
	// from the arguments that are known so far.
	skippedForNow := hp.isSkipped() && hp.isConditional()
	if hp.isDeferred() || skippedForNow {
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
		// InPlace means that the same paths exist afterwards, as when a file is edited. That does not hold for a symbolic link
		// that gets a new target, because other paths then appear below the link.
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
