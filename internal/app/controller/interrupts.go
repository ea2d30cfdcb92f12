package controller

import (
	"sync"
	"sync/atomic"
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
