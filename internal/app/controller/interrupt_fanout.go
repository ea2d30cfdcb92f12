package controller

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine"
)

// Fan passes the interrupts of a command on to each of its runs. A command for several clusters has several runs at
// once. If they shared the command's channel, a Ctrl-C would reach only one of them.
type Fan struct {
	command     *Interrupts    // receives the signals of the process
	interrupted atomic.Bool    // set by the first interrupt or shutdown
	closed      chan struct{}  // ends forwardUntilClosed
	forwarding  sync.WaitGroup // waits for forwardUntilClosed

	mu sync.Mutex
	// runs maps the Interrupts of each run in progress to the function that cancels its context.
	runs map[*Interrupts]context.CancelCauseFunc
}

// Fan forwards interrupts to the runs until Close is called. Meanwhile they do not cancel the command's context, so
// callers must check Interrupted.
func (i *Interrupts) Fan() *Fan {
	f := &Fan{command: i, closed: make(chan struct{}), runs: map[*Interrupts]context.CancelCauseFunc{}}
	i.SetWorking(true) // signals now arrive on i.C
	f.forwarding.Go(f.forwardUntilClosed)
	return f
}

func (f *Fan) forwardUntilClosed() {
	shutdown := f.command.shutdown
	for {
		select {
		case <-f.command.C:
			f.stopRuns(forwardInterrupt)
		case <-shutdown:
			shutdown = nil // the closed channel would be selected again and again
			f.stopRuns(forwardShutdown)
		case <-f.closed:
			return
		}
	}
}

// stopRuns keeps further runs from starting, and calls stop for each run in progress.
func (f *Fan) stopRuns(stop func(*Interrupts, context.CancelCauseFunc)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.interrupted.Store(true)
	for run, cancel := range f.runs {
		stop(run, cancel)
	}
}

// forwardInterrupt passes one Ctrl-C to a run.
func forwardInterrupt(run *Interrupts, cancel context.CancelCauseFunc) {
	if !engineListens(run) {
		cancel(engine.ErrInterrupted)
		return
	}
	run.C <- struct{}{}
}

// forwardShutdown makes a run stop without ending, so that another process can resume it.
func forwardShutdown(run *Interrupts, cancel context.CancelCauseFunc) {
	run.HandOver()
	if !engineListens(run) {
		cancel(engine.ErrInterrupted)
	}
}

// engineListens is false while a run is outside its engine, for example at a prompt, or if its channel is full of
// unread interrupts. Only its context can stop such a run.
func engineListens(run *Interrupts) bool { return run.Working() && len(run.C) < cap(run.C) }

// Interrupted reports whether there was an interrupt or a shutdown.
func (f *Fan) Interrupted() bool { return f.interrupted.Load() }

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
	if f.Interrupted() { // checked after the registration, so that no interrupt is lost in between
		return engine.ErrInterrupted
	}
	return run(ctx, own)
}

// Close leaves the interrupts to the command again.
func (f *Fan) Close() {
	f.command.SetWorking(false)
	close(f.closed)
	f.forwarding.Wait()
}
