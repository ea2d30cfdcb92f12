package moves

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/sourcegraph/conc"
)

// StartQueue holds the guest starts of one task, in their order. A backup can lock a guest for hours. While a start
// waits for such a lock, the queue runs the later starts early, except those of guests that need the locked guest.
type StartQueue struct {
	Servers infra.Servers
	Starts  []*QueuedStart
}

// StartFunc starts a guest. It calls onLocked before it waits for a lock.
type StartFunc func(ctx context.Context, t module.Target, onLocked func()) error

// QueuedStart is the start of one guest. It runs at most once.
type QueuedStart struct {
	queue *StartQueue
	Guest guest.Guest
	start StartFunc
	// Delay is the guest's startup delay, unless start includes it.
	Delay time.Duration

	begun, locked atomic.Bool
	// done is closed when Err is set.
	done chan struct{}
	Err  error
}

// Add appends the start of a guest. All starts must be added before the first one runs.
func (q *StartQueue) Add(g guest.Guest, start StartFunc) *QueuedStart {
	s := &QueuedStart{queue: q, Guest: g, start: start, done: make(chan struct{})}
	q.Starts = append(q.Starts, s)
	return s
}

// Run starts the guest, or returns the result of its early start.
func (s *QueuedStart) Run(ctx context.Context, t module.Target) error {
	if !s.begun.Swap(true) {
		s.execute(ctx, t)
	}
	<-s.done // a start has its own deadline
	return s.Err
}

func (s *QueuedStart) execute(ctx context.Context, t module.Target) {
	var others conc.WaitGroup
	defer others.Wait()
	defer close(s.done)
	defer s.locked.Store(false)
	s.Err = s.start(ctx, t, func() {
		s.locked.Store(true)
		others.Go(func() { s.queue.startRemaining(ctx, t) })
	})
}

// startRemaining runs the starts that have not begun, one after the other.
func (q *StartQueue) startRemaining(ctx context.Context, t module.Target) {
	for _, s := range q.Starts {
		if s.begun.Load() || q.needsLockedGuest(s.Guest) {
			continue
		}
		if t.Rules().GoOn(ctx, s.Guest.Node) != nil || s.begun.Swap(true) {
			continue
		}
		s.execute(ctx, t)
		if t.Sleep(ctx, s.Delay) != nil {
			return
		}
	}
}

func (q *StartQueue) needsLockedGuest(g guest.Guest) bool {
	servers := q.Servers.NeededBy(g)
	return slices.ContainsFunc(q.Starts, func(s *QueuedStart) bool { return s.locked.Load() && slices.Contains(servers, s.Guest.ID) })
}
