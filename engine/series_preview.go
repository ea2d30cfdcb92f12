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
// runs the script on a Series that only plans: a preview. This file starts and ends a preview, and describes each planned
// call to package preview, which tracks what the plan cannot know.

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
	s.e.addRemedy(p)
	if s.stop.stopped() != nil || ctx.Err() != nil {
		s.e.finishPlan(ctx, nil, s.began)
		return ErrInterrupted
	}
	if s.e.cfg.Command == "plan" {
		s.e.finishPlan(ctx, p, s.began)
	}
	return nil
}

// AfterStop registers a function that End calls after the undos of a failed or cancelled series. The function gets a
// read-only Series, with which it can inspect the hosts.
func (s *Series) AfterStop(read func(*Series)) { s.afterStop = read }

func (s *Series) readAfterStop(ctx context.Context) {
	if s.afterStop == nil || ctx.Err() != nil || s.stop.interrupts() > 1 || s.e.isHandingOver() {
		return
	}
	reads := s.e.Preview(ctx, &s.rb)
	defer reads.close()
	s.afterStop(reads)
}

// effect is what the plan of a script's call would change.
func (p *Plan) effect(site *inventory.Site) preview.Effect {
	effect := preview.Effect{Unsure: true}
	add := func(host string) {
		if _, ours := site.Host(host); ours {
			effect.Hosts = append(effect.Hosts, host)
		}
	}
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			if h.Deferred != "" {
				add(h.Host)
			}
			for _, c := range acts(h.Changes) {
				add(c.Host)
				effect.Unsure = effect.Unsure && c.Predicted != ""
			}
		}
	}
	return effect
}

// previewedTasks describes the tasks of a script's call.
func previewedTasks(b *book, p *Plan) (tasks []preview.Task) {
	for _, planned := range p.Tasks {
		n := b.byPath(planned.Step)
		if n == nil || planned.Skipped != "" {
			continue
		}
		task := preview.Task{Module: planned.Module, Hosts: planned.On, Whole: n.whole(), Drains: n.drains()}
		for _, h := range planned.Hosts {
			if c := n.calls[callKey{h.Host, h.Item}]; c != nil && c.args != nil {
				task.Args = n.task.Module.Args().Encode(c.args)
			}
			task.Idle = task.Idle || len(h.Changes) == 0
			for _, c := range acts(h.Changes) {
				task.Changes = true
				task.Raw = task.Raw || c.Impact.Opaque
				task.Moves = task.Moves || c.Impact.Moves+len(c.Impact.Migrations) > 0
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
				c.Predicted = "" // it names whichever change came first
				return digest(c)
			})
		}
		sums = append(sums, sum)
	}
	slices.Sort(sums)
	return sums
}
