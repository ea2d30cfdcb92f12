package fleet

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// followEvery is how often the journal of a run with subscribers is read. The run itself does nothing for them.
const followEvery = 500 * time.Millisecond

// OffsetOf is the offset from which Follow continues after an event. It holds across servers, resumes and takeovers.
func OffsetOf(e event.Event) string { return fmt.Sprintf("%d-%d", e.Time.UnixNano(), e.Seq) }

// eventsAfter gives all events for an offset that is not among them.
func eventsAfter(events []event.Event, offset string) []event.Event {
	at, number, _ := strings.Cut(offset, "-")
	nanos, badTime := strconv.ParseInt(at, 10, 64)
	seq, badSeq := strconv.ParseUint(number, 10, 64)
	for i := len(events) - 1; i >= 0 && badTime == nil && badSeq == nil; i-- {
		if events[i].Seq == seq && events[i].Time.UnixNano() == nanos {
			return slices.Clip(events[i+1:])
		}
	}
	return slices.Clip(events)
}

// Follow sends the state of a run and its events after offset: at once, and then after each change. Nothing is queued: a subscriber
// that was away gets one update with all it has missed. The channel is closed after the update of a run that is no longer running, and
// when ctx or the fleet ends.
func (f *Fleet) Follow(ctx context.Context, id, offset string) (<-chan Update, error) {
	w, err := f.follower(id)
	if err != nil {
		return nil, err
	}
	updates := make(chan Update)
	if !f.spawn(func() {
		defer close(updates)
		polling := w.subscribe()
		defer w.unsubscribe()
		w.deliver(ctx, polling, offset, updates)
	}) {
		return nil, errClosed
	}
	return updates, nil
}

func (w *follower) deliver(ctx context.Context, polling <-chan struct{}, offset string, updates chan<- Update) {
	for sent := uint64(0); ; {
		changed := w.changes.next()
		u, to := w.snapshot(), updates
		if u.Events = eventsAfter(u.Events, offset); u.Version == sent {
			to = nil
		}
		select {
		case to <- u:
			if sent, offset = u.Version, u.Run.Offset; u.Run.State != journal.Running {
				return
			}
		case <-changed:
		case <-ctx.Done():
			return
		case <-polling:
			return
		}
	}
}

// subscribe starts to poll for the first subscriber. The channel is closed when polling ends.
func (w *follower) subscribe() <-chan struct{} {
	w.f.followers.mu.Lock()
	defer w.f.followers.mu.Unlock()
	if w.subscribers++; w.subscribers == 1 {
		ctx, stop := context.WithCancel(w.f.ctx)
		w.stop, w.stopped = stop, ctx.Done()
		w.f.spawn(func() {
			defer stop()
			w.poll(ctx)
		})
	}
	return w.stopped
}

func (w *follower) unsubscribe() {
	w.f.followers.mu.Lock()
	defer w.f.followers.mu.Unlock()
	if w.subscribers--; w.subscribers == 0 {
		w.used = time.Now()
		w.stop()
	}
}

// poll reads until ctx ends or the run cannot be read.
func (w *follower) poll(ctx context.Context) {
	f, pulling := w.f, false
	for pause(ctx, followEvery, nil) && w.read() == nil {
		run := w.snapshot().Run
		if pulling || !run.Remote || run.State != journal.Running {
			continue
		}
		if s, err := f.sites.find(run.Site); err == nil {
			r := s.request
			r.Cluster = run.Cluster
			pulling = f.spawn(func() { f.pullRecords(ctx, r, w.id, watchedRecordEvery, func(error) {}) }) // the site shows the errors
		}
	}
}
