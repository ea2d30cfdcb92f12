package engine

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/inventory"
)

// The plan of a Lua script is made call by call, while the hosts stay unchanged. A later call may therefore read something
// that an earlier call would have changed. Package preview tracks that, but does not know the engine's types. This file
// describes the plan of one call to it, and the plan of a whole script to the digest of a saved plan.
//
// Change.Predicted is the reason why a change is only a forecast, or "" if it is certain.

// effect lists the site's hosts that the plan of one call may change. The effect is unsure unless a change is certain.
func (p *Plan) effect(site *inventory.Site) preview.Effect {
	var hosts []string
	hasCertainChange := false
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			if h.isDeferred() {
				hosts = append(hosts, h.Host)
			}
			for _, c := range withoutQuestions(h.Changes) {
				hosts = append(hosts, c.Host)
				hasCertainChange = hasCertainChange || c.Predicted == ""
			}
		}
	}
	effect := preview.Effect{MayChangeNothing: !hasCertainChange}
	for _, host := range hosts {
		if _, inSite := site.Host(host); inSite {
			effect.Hosts = append(effect.Hosts, host)
		}
	}
	return effect
}

// previewedTasks describes the tasks of one call. Each flag is set if it is true on any host.
func previewedTasks(b *book, p *Plan) (tasks []preview.Task) {
	for _, planned := range p.Tasks {
		n := b.byPath(planned.Step)
		if n == nil || planned.Skipped != "" {
			continue
		}
		task := preview.Task{Module: planned.Module, Hosts: planned.On, ClusterWide: n.isClusterWide(), Drains: n.drains()}
		for _, h := range planned.Hosts {
			if c := n.calls[callKey{h.Host, h.Item}]; c != nil && c.args != nil {
				task.Args = n.task.Module.Args().Encode(c.args)
			}
			hasNothingToDo := len(h.Changes) == 0
			task.IdleOnSomeHost = task.IdleOnSomeHost || hasNothingToDo
			for _, c := range withoutQuestions(h.Changes) {
				isUsersCommand := c.Impact.Opaque
				migratesGuests := c.Impact.Moves+len(c.Impact.Migrations) > 0
				task.Changes = true
				task.IsCommand = task.IsCommand || isUsersCommand
				task.Moves = task.Moves || migratesGuests
			}
		}
		tasks = append(tasks, task)
	}
	return tasks
}

// scriptSums returns the sorted digests of the tasks in a script's plan. They omit the order and numbering of the
// tasks, because a script's functions may run in parallel.
func (p *Plan) scriptSums(digest func(module.Change) string) []string {
	sums := []string{fmt.Sprintf("incomplete %t", len(p.Incomplete) > 0)}
	for _, t := range p.Tasks {
		if t.changesNothing() {
			continue
		}
		sum := t.Module
		for _, h := range t.Hosts {
			sum += " " + h.sum(func(c module.Change) string {
				c.Predicted = "" // The reason names an earlier change, so it depends on the order too.
				return digest(c)
			})
		}
		sums = append(sums, sum)
	}
	slices.Sort(sums)
	return sums
}
