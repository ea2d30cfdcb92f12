package module

import (
	"errors"
	"time"
)

// Handover is a host that a person works on.
type Handover struct {
	Host string
	// State tells the person what they may do: "pve2 is empty and may be powered off".
	State string
	// RemindEvery is the time between reports that the work is overdue; 0 is never.
	RemindEvery time.Duration
}

// ErrUnattended says that no person can answer.
var ErrUnattended = errors.New("this run cannot prompt for approval")

// ErrNoRestart is the answer for a run that has no way to continue after a restart of its own machine.
var ErrNoRestart = errors.New("this kind of run cannot be resumed automatically")
