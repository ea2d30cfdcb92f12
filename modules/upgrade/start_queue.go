package upgrade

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

// startQueue holds the guest starts of one task, in their order. A backup can lock a guest for hours. While a start
// waits for such a lock, the queue runs the later starts early, except those of guests that need the locked guest.
type startQueue struct {
	servers infra.Servers
	starts  []*queuedStart
}

// startFunc starts a guest. It calls onLocked before it waits for a lock.
type startFunc func(ctx context.Context, t module.Target, onLocked func()) error

type queuedStart struct {
	queue *startQueue
	guest guest.Guest
	start startFunc
	// delay is the guest's startup delay, unless start includes it.
	delay time.Duration

	begun, locked atomic.Bool
	// done is closed when err is set.
	done chan struct{}
	err  error
}

func (q *startQueue) add(g guest.Guest, start startFunc) *queuedStart {
	s := &queuedStart{queue: q, guest: g, start: start, done: make(chan struct{})}
	q.starts = append(q.starts, s)
	return s
}

// run starts the guest, or returns the result of its early start.
func (s *queuedStart) run(ctx context.Context, t module.Target) error {
	if !s.begun.Swap(true) {
		s.execute(ctx, t)
	}
	<-s.done // a start has its own deadline
	return s.err
}

func (s *queuedStart) execute(ctx context.Context, t module.Target) {
	var others conc.WaitGroup
	defer others.Wait()
	defer close(s.done)
	defer s.locked.Store(false)
	s.err = s.start(ctx, t, func() {
		s.locked.Store(true)
		others.Go(func() { s.queue.startRemaining(ctx, t) })
	})
}

// startRemaining runs the starts that have not begun, one after the other.
func (q *startQueue) startRemaining(ctx context.Context, t module.Target) {
	for _, s := range q.starts {
		if s.begun.Load() || q.needsLockedGuest(s.guest) {
			continue
		}
		if module.GoOn(ctx, t, s.guest.Node) != nil || s.begun.Swap(true) {
			continue
		}
		s.execute(ctx, t)
		if t.Sleep(ctx, s.delay) != nil {
			return
		}
	}
}

func (q *startQueue) needsLockedGuest(g guest.Guest) bool {
	servers := q.servers.Behind(g)
	return slices.ContainsFunc(q.starts, func(s *queuedStart) bool { return s.locked.Load() && slices.Contains(servers, s.guest.ID) })
}
