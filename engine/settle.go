package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// settling bounds how long what an earlier process of the run left at work is waited for; looks at it come a moment apart.
const (
	settling    = 30 * time.Minute
	settleEvery = 2 * time.Second
)

// planSettled is plan, but it does not refuse what an earlier process of the run is still making. Such a job may begin to
// show between the run's plan and the task's turn.
func (t *target) planSettled(ctx context.Context, c *call) ([]module.Change, error) {
	changes, err := t.n.plan(ctx, t, c)
	if err != nil && t.e.settle(ctx, t) {
		return t.n.plan(ctx, t, c)
	}
	return changes, err
}

// settle waits for the jobs that an earlier process of the run left at work for a task: they go on by themselves, and what lies half made
// there is no mistake yet. It reports whether there were any, and the task is to be planned again.
func (e *Engine) settle(ctx context.Context, t *target) (waited bool) {
	if e.cfg.Past == nil || e.cfg.AtWork == nil {
		return false
	}
	until := e.cfg.Clock.Now().Add(settling)
	recent := false
	for _, u := range slices.Concat(e.cfg.Past.Unknown, e.cfg.Past.GoesOn) { // killed, or interrupted
		if u.Step != t.n.task.Path {
			continue
		}
		recent = recent || e.cfg.Clock.Now().Sub(u.Since) < settling
		for told := false; ctx.Err() == nil && e.cfg.Clock.Now().Before(until); told = true {
			k, err := t.link(ctx, u.Change.Host)
			if err != nil {
				break
			}
			raw, _ := k.conns()
			jobs, err := e.cfg.AtWork(ctx, raw, e.cfg.RunID)
			if err != nil || len(jobs) == 0 {
				break
			}
			if !told {
				e.tell(ctx, u.Step, u.Change.Host, event.Warning{Text: fmt.Sprintf("%q is still running from the interrupted run: waiting for it to finish (%s)",
					u.Change.Summary, strings.Join(jobs, ", "))})
			}
			waited = true
			if e.cfg.Clock.Sleep(ctx, settleEvery) != nil {
				return false
			}
		}
	}
	if recent && !waited { // its job may have ended just now, after the host was read
		waited = e.cfg.Clock.Sleep(ctx, settleEvery) == nil
	}
	if waited {
		e.links.forget(everyHost) // what was half made is read again, wherever it was seen
	}
	return waited
}
