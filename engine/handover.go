package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/sourcegraph/conc"
)

// HandOver implements module.Outside. It pauses the run until a person confirms that the manual work on a host is
// done. A process that takes over the run reuses the earlier process's question or confirmation.
func (t *target) HandOver(ctx context.Context, h module.Handover) error {
	if !t.mayWrite() || t.e.cfg.Consent == nil { // The task is only being planned, or nobody can be asked.
		return module.ErrUnattended
	}
	paused, since := event.Paused{Reason: h.State, Handover: true}, t.e.cfg.Clock.Now()
	if t.block != nil {
		paused.Block = t.block.Name
	}
	earlier := t.e.earlierTerms().Of(paused.Block, h.Host).Attempt // What an earlier process has saved about this host.
	if earlier.WorkDone {
		return nil
	}
	if asked := earlier.Question; asked != nil && asked.Handover && asked.Number > 0 {
		// Questions are numbered from 1. Keep the number, because somebody may have answered it in the meantime.
		paused.Number = asked.Number
		paused.Again = true
		since = earlier.AskedAt
	}
	defer t.e.links.anew() // hours may have passed, so cached reads are outdated

	return t.run.attend(ctx, workDays, func(waiting context.Context) error {
		waiting, stop := context.WithCancel(waiting)
		var reminders conc.WaitGroup
		defer reminders.Wait()
		defer stop()
		reminders.Go(func() { t.e.sendReminders(waiting, h, paused.Block, since) })
		return t.e.ask(waiting, PausePoint{Host: h.Host}, paused, func(body event.Body) { t.e.tell(ctx, noStep, h.Host, body) })
	})
}

// sendReminders reports a handover as overdue until ctx ends. The reminders count from when it was first asked for.
func (e *Engine) sendReminders(ctx context.Context, h module.Handover, block string, since time.Time) {
	if h.RemindEvery <= 0 {
		return
	}
	waited := max(e.cfg.Clock.Now().Sub(since), 0)
	for next := waited.Truncate(h.RemindEvery) + h.RemindEvery; ; next += h.RemindEvery {
		if err := e.cfg.Clock.Sleep(ctx, next-waited); err != nil {
			return
		}
		waited = next
		e.tell(ctx, noStep, h.Host, event.Paused{
			Block: block, Reason: fmt.Sprintf("%s has been in maintenance for %s", h.Host, humanize.Duration(waited)),
			Answer: "pxrun approve " + e.cfg.RunID, Handover: true, Overdue: true,
		})
	}
}
