package module

import (
	"context"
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

// Attended is a Target that can wait for a person.
type Attended interface {
	// HandOver returns nil only when somebody has confirmed that the work is done. It has no time limit.
	HandOver(ctx context.Context, h Handover) error
}

// ErrUnattended says that no person can answer.
var ErrUnattended = errors.New("this run cannot prompt for approval")

// HandOver waits for a person, if the target can.
func HandOver(ctx context.Context, t Target, h Handover) error {
	if a, ok := t.(Attended); ok {
		return a.HandOver(ctx, h)
	}
	return ErrUnattended
}
