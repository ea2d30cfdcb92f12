package event

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/plan/undo"
)

// Syncer is a sink that can be waited for: Sync returns when every event handled before it is safe on disk. The bus
// calls it, outside of its own lock so that calls can share one flush, after the events that a later run must find.
type Syncer interface {
	Sync(ctx context.Context) error
}

// BusConfig is what a Bus is made of.
type BusConfig struct {
	// Run is the id that every event carries.
	Run string
	// Now stamps events.
	Now func() time.Time
	// Redact takes the secrets out of a text. nil means that there are none.
	Redact func(string) string
	// RedactCommand does that for the command of an UndoRegistered, which another run may have to execute. nil means Redact.
	RedactCommand func(string) string
	Sinks         []Sink
	// LastWarnings, if set, is asked just before a RunDone is told.
	LastWarnings func(context.Context, Status) []string
	// CompleteEnd, if set, adds to a RunDone what only the events of all attempts tell.
	CompleteEnd func(RunDone) RunDone
}

// Bus numbers, redacts and hands out events. It is safe for concurrent use; every sink sees the same order.
type Bus struct {
	cfg BusConfig

	mu     sync.Mutex
	seq    uint64
	closed bool
	lost   error // of sinks for people, told once at Close
}

// NewBus makes a bus. It owns the sinks from now on.
func NewBus(cfg BusConfig) *Bus {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Bus{cfg: cfg}
}

// Emit tells all sinks. For the events that resume relies on it returns only when every Syncer has them on disk. The
// error is that of a Syncer: who gets one must not act. A broken sink for people, such as a closed pipe, stops nothing.
func (b *Bus) Emit(ctx context.Context, step, host string, body Body) error {
	if done, ok := body.(RunDone); ok && b.cfg.LastWarnings != nil {
		for _, text := range b.cfg.LastWarnings(ctx, done.Status) {
			_ = b.Emit(ctx, "", "", Warning{Text: text}) // a sink that fails does so for the end too
		}
	}
	if done, ok := body.(RunDone); ok && b.cfg.CompleteEnd != nil {
		body = b.cfg.CompleteEnd(done)
	}
	if b.cfg.Redact != nil {
		body = b.cfg.redacted(body)
	}
	flush, err := b.hand(ctx, Event{Run: b.cfg.Run, Step: step, Host: host, Body: body})
	if err != nil || !flush {
		return err
	}
	for _, s := range b.cfg.Sinks {
		if syncer, ok := s.(Syncer); ok {
			err = errors.Join(err, syncer.Sync(ctx))
		}
	}
	return err
}

func (b *Bus) hand(ctx context.Context, e Event) (flush bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false, errors.New("events: the run has finished")
	}
	b.seq++
	e.Seq, e.Time = b.seq, b.cfg.Now()
	b.seq = e.lastSeq()
	// Sinks write even while the run is being cancelled: what happened must be told.
	ctx = context.WithoutCancel(ctx)
	for _, s := range b.cfg.Sinks {
		failed := s.Handle(ctx, e)
		if failed == nil {
			continue
		}
		if _, ok := s.(Syncer); ok {
			err = errors.Join(err, failed)
		} else if b.lost == nil {
			b.lost = fmt.Errorf("the output is incomplete: %w", failed)
		}
	}
	return flushAfter(e.Body), err
}

// flushAfter says whether an event must be on disk before anything else happens. The end of a change or a step need
// not: lost, it makes an outcome unknown, which is read from the host again, and the next announcement flushes it too.
func flushAfter(body Body) bool {
	switch b := body.(type) {
	case Note:
		return b.Address != ""
	case ChangeStarted, UndoRegistered, undo.Started, UndoDone, RunDone, Interrupted, StageDone, Paused, Continued, Rejected, HandedOver:
		return true
	default:
		return false
	}
}

// Close closes the sinks, which tell what they still hold.
func (b *Bus) Close() error {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return nil
	}
	b.closed = true
	err := b.lost
	b.mu.Unlock()
	for _, s := range b.cfg.Sinks {
		err = errors.Join(err, s.Close())
	}
	return err
}
