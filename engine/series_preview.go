package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/inventory"
)

// A Lua runbook has no fixed list of tasks. It hands its tasks to a Series one call at a time. To get a plan, the controller
// runs the script on a Series that only plans: a preview. This file starts and ends previews.
//
// The hosts stay unchanged, so a later call may read something that an earlier call would have changed. Package preview tracks
// that, but does not know the engine's types, so each call's plan is described to it.

// Preview starts a Series that plans the tasks of a script without running them. The caller must call EndPreview, and
// then Begin or Abandon, as after Plan.
func (e *Engine) Preview(ctx context.Context, rb *Runbook) *Series {
	s := e.newSeries(ctx, rb)
	s.previews = true
	s.plan.Script = true
	return s
}

// EndPreview ends a preview whose resulting plan is p. It returns ErrInterrupted if the preview was cut short.
func (s *Series) EndPreview(ctx context.Context, p *Plan) error {
	s.close()
	s.e.addRemedy(p) // the ways to continue if the plan is blocked
	if s.stop.stopped() != nil || ctx.Err() != nil {
		s.e.finishPlan(ctx, nil, s.began) // Without a plan, this ends the run as cancelled.
		return ErrInterrupted
	}
	if s.e.cfg.Command == "plan" { // The run ends here. Other commands go on to apply the plan.
		s.e.finishPlan(ctx, p, s.began)
	}
	return nil
}

// AfterStop registers a function that End calls after the undos of a failed or cancelled series. The function gets a
// read-only Series, with which it can inspect the hosts.
func (s *Series) AfterStop(read func(*Series)) { s.afterStop = read }

// readAfterStop calls that function with a preview. It does not if the process must end at once: after a second interrupt,
// or because it hands the run over to another process.
func (s *Series) readAfterStop(ctx context.Context) {
	if s.afterStop == nil || ctx.Err() != nil || s.stop.interrupts() > 1 || s.e.isHandingOver() {
		return
	}
	reads := s.e.Preview(ctx, &s.rb)
	defer reads.close()
	s.afterStop(reads)
}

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
