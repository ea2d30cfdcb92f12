package controller

import (
	"sync"
	"sync/atomic"
)

// Interrupts carries requests to stop to the engine. The first lets the changes in
// progress finish; the second stops at once.
type Interrupts struct {
	C       chan struct{}
	working atomic.Bool
	// HandsOver is true for an unattended process, where a signal means that the machine is shutting down.
	HandsOver atomic.Bool
	// ExpectsRestart says that the run restarts this machine: SIGTERM then hands over, and a lost terminal means nothing.
	ExpectsRestart atomic.Bool

	shutdown chan struct{}
	once     sync.Once
	command  *Interrupts // the parent from which a Fan forwards interrupts, or nil
}

// NewInterrupts returns Interrupts whose channel can buffer both stop requests.
func NewInterrupts() *Interrupts {
	return &Interrupts{C: make(chan struct{}, 2), shutdown: make(chan struct{})}
}

// HandOver makes the run stop without ending, so that another process goes on with it: see engine.Config.Shutdown.
func (i *Interrupts) HandOver() { i.once.Do(func() { close(i.shutdown) }) }

// HandingOver reports whether HandOver was called.
func (i *Interrupts) HandingOver() bool {
	select {
	case <-i.shutdown:
		return true
	default:
		return false
	}
}

// Working reports whether the engine listens. At other times, such as during a question, cancel the context instead.
func (i *Interrupts) Working() bool { return i.working.Load() }

// SetWorking says whether the engine listens.
func (i *Interrupts) SetWorking(working bool) { i.working.Store(working) }
