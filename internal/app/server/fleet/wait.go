package fleet

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
)

// broadcast wakes any number of waiters, and never waits for one. The zero value is ready.
type broadcast struct {
	mu sync.Mutex
	c  chan struct{}
}

func (b *broadcast) next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.c == nil {
		b.c = make(chan struct{})
	}
	return b.c
}

func (b *broadcast) notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.c != nil {
		close(b.c)
		b.c = nil
	}
}

// pause waits for d or for wake, which may be nil. It reports whether ctx still lasts.
func pause(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// within gives work a deadline, and words the error if that ended it.
func within(ctx context.Context, d time.Duration, work func(context.Context) error) error {
	late := fail(ErrUnreachable, "no response within %s", report.Duration(d))
	ctx, cancel := context.WithTimeoutCause(ctx, d, late)
	defer cancel()
	err := work(ctx)
	if err != nil && errors.Is(context.Cause(ctx), late) {
		return late
	}
	return err
}
