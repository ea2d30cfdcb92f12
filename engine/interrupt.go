package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/sourcegraph/conc"
)

// stopper is how far a run has been told to stop. First nothing new is begun; a grace period later, waits end; and when
// the user insists, everything does.
type stopper struct {
	saying sync.Mutex
	reason error         // why nothing new may begin
	told   chan struct{} // closed with the first reason

	waits     context.Context // ends when waits must
	endWaits  context.CancelCauseFunc
	interrupt int
}

func newStopper() *stopper { return stopperWithin(context.Background()) }

// stopperWithin makes one whose waits end with those of another at the latest.
func stopperWithin(waits context.Context) *stopper {
	s := &stopper{told: make(chan struct{})}
	s.waits, s.endWaits = context.WithCancelCause(waits)
	return s
}

// stop keeps new work from beginning. Only the first reason counts.
func (s *stopper) stop(reason error) {
	s.saying.Lock()
	defer s.saying.Unlock()
	if s.reason == nil {
		s.reason = reason
		close(s.told)
	}
}

// stopped gives the reason why nothing new may begin; nil if it may.
func (s *stopper) stopped() error {
	s.saying.Lock()
	defer s.saying.Unlock()
	return s.reason
}

func (s *stopper) interrupts() int {
	s.saying.Lock()
	defer s.saying.Unlock()
	return s.interrupt
}

func (s *stopper) count() int {
	s.saying.Lock()
	defer s.saying.Unlock()
	s.interrupt++
	return s.interrupt
}

// waiting derives a context for something that changes nothing.
func (s *stopper) waiting(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	unhook := context.AfterFunc(s.waits, func() { cancel(context.Cause(s.waits)) })
	return ctx, func() {
		unhook()
		cancel(nil)
	}
}

// untilStopped derives a context that ends when nothing new may begin: for waits that nobody needs then.
func (s *stopper) untilStopped(ctx context.Context) (context.Context, func()) {
	return untilClosed(ctx, s.told, s.stopped)
}

// untilClosed derives a context that ends with the given reason when signal is closed.
func untilClosed(ctx context.Context, signal <-chan struct{}, reason func() error) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var waiter conc.WaitGroup
	waiter.Go(func() {
		select {
		case <-signal:
			cancel(reason())
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel(nil)
		waiter.Wait()
	}
}

// How many days a run waits for a person.
const (
	answerDays = 1
	workDays   = 30 // manual work may need a spare part
)

// attend lets ask put a question, one at a time. The first interrupt ends it, and so does the limit.
func (r *run) attend(ctx context.Context, days int, ask func(waiting context.Context) error) error {
	waiting, stop := r.untilStopped(ctx)
	defer stop()
	select {
	case r.e.asking <- struct{}{}:
		defer func() { <-r.e.asking }()
	case <-waiting.Done():
		return context.Cause(waiting)
	}
	expired := errors.New("no approval within a day")
	if days > 1 {
		expired = fmt.Errorf("no approval within %d days", days)
	}
	waiting, cancel := context.WithTimeoutCause(waiting, time.Duration(days)*24*time.Hour, expired)
	defer cancel()
	return ask(waiting)
}

// watch listens for interrupts until ctx ends. cancel ends the work at once.
func (e *Engine) watch(ctx context.Context, s *stopper, cancel context.CancelCauseFunc) {
	grace := make(chan struct{})
	var pending <-chan struct{}
	var deadline <-chan time.Time
	for shutdown := e.cfg.Shutdown; ; {
		select {
		case <-ctx.Done():
			return
		case <-shutdown:
			s.stop(ErrHandedOver)
			if e.restartingMachine() == "" {
				e.tell(ctx, "", "", event.Warning{Text: "the controller is shutting down: finishing the running commands, then handing over the run"})
			}
			s.endWaits(ErrHandedOver)
			shutdown, deadline = nil, time.After(shutdownGrace)
		case <-deadline:
			cancel(ErrHandedOver)
			return
		case _, open := <-e.cfg.Interrupts:
			if !open {
				<-ctx.Done()
				return
			}
			n := s.count()
			e.cancelled.Store(true)
			e.tell(ctx, "", "", event.Interrupted{Count: n})
			s.stop(ErrInterrupted)
			if n > 1 {
				s.endWaits(ErrInterrupted)
				cancel(ErrInterrupted)
				return
			}
			timer := time.AfterFunc(e.cfg.Grace, func() { close(grace) })
			defer timer.Stop()
			pending = grace
		case <-pending:
			s.endWaits(fmt.Errorf("%w: stopped waiting after %s", ErrInterrupted, humanize.Span(e.cfg.Grace)))
			pending = nil
		}
	}
}

// planningContext ends with the first interrupt: planning changes nothing that would have to be finished.
func (e *Engine) planningContext(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case _, open := <-e.cfg.Interrupts:
			if open {
				e.early.Store(true)
				e.cancelled.Store(true)
				e.tell(ctx, "", "", event.Interrupted{Count: 1})
				cancel(ErrInterrupted)
			}
		case <-e.cfg.Shutdown:
			e.early.Store(true)
			cancel(ErrHandedOver)
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel(nil)
		<-done
	}
}

// TimeoutError is a task that took longer than its timeout on a host.
type TimeoutError struct{ After time.Duration }

func (e *TimeoutError) Error() string {
	return fmt.Sprintf("timed out after %s", humanize.Span(e.After))
}

// timeout bounds one host's planning or applying of the task.
func (n *node) timeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if n.task.Timeout <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, n.task.Timeout, &TimeoutError{n.task.Timeout})
}
