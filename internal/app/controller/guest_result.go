package controller

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// guestResult adds to the end of a run what has happened to its guests, so that a program need not add up the events of all attempts.
type guestResult struct {
	now func() time.Time

	mu      sync.Mutex
	summary summary.Builder
	// judged says, for each cluster, whether its last closing step has finished.
	judged map[string]bool
}

// newGuestResult starts with the earlier attempts of a resumed run.
func (s *session) newGuestResult(id string, resumed bool) *guestResult {
	r := &guestResult{now: s.c.Now, judged: map[string]bool{}}
	if store, err := s.c.Store(); err == nil && resumed {
		if record, err := store.Load(id); err == nil { // The resume has just read it.
			for _, e := range record.Events {
				r.summary.Add(e)
			}
		}
	}
	return r
}

// closeGuests implements module.CloseGuests.
func (r *guestResult) closeGuests(ctx context.Context, t module.Target, when module.Closing) ([]module.GuestDown, error) {
	down, err := upgrade.CloseGuests(ctx, t, when)
	if when.Final {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.judged[t.Cluster().Name] = err == nil
	}
	return down, err
}

// Handle implements event.Sink.
func (r *guestResult) Handle(_ context.Context, e event.Event) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.summary.Add(e)
	return nil
}

// Close implements event.Sink.
func (*guestResult) Close() error { return nil }

func (r *guestResult) completeEnd(end event.RunDone) event.RunDone {
	r.mu.Lock()
	defer r.mu.Unlock()
	end.Summary.Judged = len(r.judged) > 0 && !slices.Contains(slices.Collect(maps.Values(r.judged)), false)
	return r.summary.Complete(r.now(), end)
}
