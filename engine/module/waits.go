package module

import (
	"context"
	"time"
)

// While a module waits, for example for a node to respond, the user sees what it is waiting for. Target.WaitFor both polls
// and reports. A module with its own polling loop calls ReportWait instead.

// ReportWait shows a wait to the user. name is the awaited state, such as "the gate opens", and limit is the longest time
// that the module will wait.
//
// Call checkFailed after each unsuccessful check, with the reason to keep waiting. Call end once when the wait is over,
// with nil if it has succeeded.
func ReportWait(ctx context.Context, t Target, name string, limit time.Duration) (checkFailed, end func(error)) {
	if r, ok := t.(WaitReporter); ok {
		return r.ReportWait(ctx, name, limit)
	}
	ignore := func(error) {}
	return ignore, ignore
}

// WaitReporter is a Target that supports ReportWait. With any other Target, the wait is not shown.
type WaitReporter interface {
	ReportWait(ctx context.Context, name string, limit time.Duration) (checkFailed, end func(error))
}

// ClosedGatesError is a reason to keep waiting that also names the gates (safety checks) that still fail. The user sees
// these names during either kind of wait.
type ClosedGatesError struct {
	Gates []string
	Cause error
}

func (e *ClosedGatesError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *ClosedGatesError) Unwrap() error { return e.Cause }
