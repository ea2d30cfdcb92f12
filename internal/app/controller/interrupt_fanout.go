package controller

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/engine"
)

// Fan passes the interrupts of a command on to each of its runs.
type Fan struct {
	command *Interrupts
	stopped context.Context
	stop    context.CancelFunc
	closed  chan struct{}
	passing sync.WaitGroup

	mu   sync.Mutex
	runs map[*Interrupts]context.CancelCauseFunc
}

// Fan forwards interrupts to the runs until Close is called. Meanwhile they do not cancel the command's context, so
// callers must check Interrupted.
func (i *Interrupts) Fan() *Fan {
	f := &Fan{command: i, closed: make(chan struct{}), runs: map[*Interrupts]context.CancelCauseFunc{}}
	f.stopped, f.stop = context.WithCancel(context.Background())
	i.SetWorking(true)
	f.passing.Go(func() {
		for shutdown := i.shutdown; ; {
			select {
			case <-i.C:
				f.forwardInterrupt(false)
			case <-shutdown:
				shutdown = nil
				f.forwardInterrupt(true)
			case <-f.closed:
				return
			}
		}
	})
	return f
}

// forwardInterrupt sends an interrupt or a handover to every run. It cancels a run whose engine is not listening.
func (f *Fan) forwardInterrupt(handOver bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stop()
	for run, cancel := range f.runs {
		if handOver {
			run.HandOver()
		}
		if !run.Working() || len(run.C) == cap(run.C) {
			cancel(engine.ErrInterrupted)
		} else if !handOver {
			run.C <- struct{}{}
		}
	}
}

// Interrupted reports whether there was an interrupt or a shutdown.
func (f *Fan) Interrupted() bool { return f.stopped.Err() != nil }

// Run calls run with a context and interrupts of its own. After an interrupt it returns engine.ErrInterrupted instead.
func (f *Fan) Run(ctx context.Context, run func(context.Context, *Interrupts) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	own := NewInterrupts()
	own.command = f.command
	own.HandsOver.Store(f.command.HandsOver.Load())
	f.mu.Lock()
	f.runs[own] = cancel
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.runs, own)
	}()
	if f.Interrupted() {
		return engine.ErrInterrupted
	}
	return run(ctx, own)
}

// Close leaves the interrupts to the command again.
func (f *Fan) Close() {
	f.command.SetWorking(false)
	close(f.closed)
	f.passing.Wait()
}
