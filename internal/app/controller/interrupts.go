package controller

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine"
)

// Interrupts connects the command's signal handler to the engine. A run can be stopped in two ways:
//
//   - An interrupt, such as Ctrl-C, cancels the run. The handler sends it on C.
//   - A handover stops only this process, because its machine is shutting down. The run stays open, and another
//     process resumes it. The handler requests it by calling HandOver.
//
// The two settings tell the handler which signals mean a handover. All other signals are interrupts.
type Interrupts struct {
	// C carries the interrupts. The first lets the changes in progress finish; the second stops at once.
	C chan struct{}

	// HandsOver is the setting for an unattended process: every signal means a handover.
	HandsOver atomic.Bool
	// ExpectsRestart is the setting for a run that reboots this machine: SIGTERM means a handover, and SIGHUP is ignored.
	ExpectsRestart atomic.Bool

	working  atomic.Bool   // whether the engine is receiving from C
	shutdown chan struct{} // closed to tell the engine of a handover
	once     sync.Once     // closes shutdown
	// If a command has several runs, each run has its own Interrupts, and command points to those that the signal handler
	// uses. Otherwise it is nil.
	command *Interrupts
}

// NewInterrupts returns Interrupts whose channel can buffer both stop requests.
func NewInterrupts() *Interrupts {
	return &Interrupts{C: make(chan struct{}, 2), shutdown: make(chan struct{})}
}

// HandOver requests a handover. It may be called more than once.
func (i *Interrupts) HandOver() { i.once.Do(func() { close(i.shutdown) }) }

// HandingOver reports whether a handover has been requested.
func (i *Interrupts) HandingOver() bool {
	select {
	case <-i.shutdown:
		return true
	default:
		return false
	}
}

// Working reports whether the engine is receiving from C. If it is not, for example during a prompt, the signal handler
// must cancel the command's context instead.
func (i *Interrupts) Working() bool { return i.working.Load() }

// SetWorking records whether the engine is receiving from C.
func (i *Interrupts) SetWorking(working bool) { i.working.Store(working) }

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
