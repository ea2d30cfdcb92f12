package engine

import (
	"slices"
	"time"
)

// Some tasks continue an upgrade after its rolling block, such as the restart of Ceph's daemons. They must respect the time
// limits and the approval of that upgrade, and ask for them through watch.Continuation, which this file implements.

// OutOfTime returns why no more work may start: a window has closed, or stop_after has expired. It returns "" if there is still
// time.
func (t *target) OutOfTime() string {
	if t.isPlanning() {
		return ""
	}
	now := t.e.cfg.Clock.Now()
	if end := t.e.cfg.BeginBy; !end.IsZero() && !now.Before(end) {
		return "the schedule's window has ended"
	}
	for _, block := range RollingBlocks(t.b.rb.Steps) {
		began, isOver := t.run.startOfFinishedBlock(block)
		if !isOver {
			continue
		}
		if why := block.timeLimitReason(began, now); why != "" {
			return why
		}
	}
	return ""
}

func (r *run) startOfFinishedBlock(block *Rolling) (began time.Time, isOver bool) {
	value, _ := r.passed.Load(block)
	began, isOver = value.(time.Time)
	return began, isOver
}

func (b *Rolling) timeLimitReason(began, now time.Time) string {
	if b.Hours != nil {
		if open, _ := b.Hours.At(now); !open {
			return "the window is closed"
		}
	}
	if b.StopAfter > 0 && now.After(began.Add(b.StopAfter)) {
		return "the stop_after time limit was reached"
	}
	return ""
}

// Unapproved reports whether it is known that the user has approved no work for this task.
func (t *target) Unapproved() bool {
	if t.isPlanning() { // A plan that an older version has saved may lack the task.
		saved := t.e.cfg.Saved
		return saved != nil && !slices.ContainsFunc(saved.Tasks, func(p TaskPlan) bool { return p.Step == t.n.task.Path })
	}
	h := t.run.approved[t.key]
	if h == nil { // The task was not planned for this host, for example because it was deferred as a whole.
		return false
	}
	return !h.isDeferred() && len(h.Changes) == 0
}
