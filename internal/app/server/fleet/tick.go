package fleet

import (
	"context"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/app/scheduler"
)

// tick does what the timer does, at the start of each minute. Beside a timer it is one more controller: the board gives each firing to one.
func (f *Fleet) tick(ctx context.Context, s *site) {
	t := scheduler.Ticker{Controller: f.controller(), Site: s.request, MaxRuns: scheduler.DefaultMaxRuns}
	t.Spawn = func(name, log string) (func() error, error) {
		wait, err := f.cfg.Spawn(s.request, name, log)
		if err == nil {
			wait = sync.OnceValue(wait)
			go func() { _ = wait() }() // reaps the process, which may outlive the fleet and reports its own failure
		}
		return wait, err
	}
	for last := s.info.Error; ctx.Err() == nil; {
		failure := f.explain(within(ctx, time.Minute, t.Tick))
		if failure != last && failure != "" && ctx.Err() == nil {
			f.cfg.Log.Error("schedules cannot be started", "site", s.info.Name, "error", failure)
		}
		last = failure
		s.mu.Lock()
		s.tickError = failure
		s.mu.Unlock()
		now := f.now()
		pause(ctx, now.Truncate(time.Minute).Add(time.Minute).Sub(now), nil)
	}
}

// flush sends the messages that wait in the outbox, for a site that this server does not tick for.
func (f *Fleet) flush(ctx context.Context, s *site) {
	for ; ctx.Err() == nil; pause(ctx, time.Minute, nil) {
		err := within(ctx, 2*time.Minute, func(ctx context.Context) error { return scheduler.Flush(ctx, f.controller(), s.request) })
		if err != nil && ctx.Err() == nil {
			f.cfg.Log.Error("messages cannot be sent", "site", s.info.Name, "error", f.explain(err))
		}
	}
}
