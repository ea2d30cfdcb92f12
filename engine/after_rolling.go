package engine

import (
	"slices"
	"time"
)

// OutOfTime implements watch.Sequel, for tasks that run after a rolling block. It returns why no more work may start,
// because a window has closed or stop_after has expired. It returns "" if there is still time.
func (t *target) OutOfTime() string {
	if t.run == nil {
		return ""
	}
	now := t.e.cfg.Clock.Now()
	if end := t.e.cfg.BeginBy; !end.IsZero() && !now.Before(end) {
		return "the schedule's window has ended"
	}
	for _, block := range RollingBlocks(t.b.rb.Steps) {
		value, _ := t.run.passed.Load(block) // the start time, which is stored when the block is over
		began, isOver := value.(time.Time)
		if why := block.timeLimitReason(began, now); isOver && why != "" {
			return why
		}
	}
	return ""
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

// Unapproved implements watch.Sequel. It reports whether the approved plan shows no work for this task. During
// planning, it reports whether a saved plan lacks the task.
func (t *target) Unapproved() bool {
	if t.run != nil {
		h := t.run.approved[t.key]
		return h != nil && h.Deferred == "" && len(h.Changes) == 0
	}
	saved := t.e.cfg.Saved
	return saved != nil && !slices.ContainsFunc(saved.Tasks, func(p TaskPlan) bool { return p.Step == t.n.task.Path })
}
