package module

import "context"

type finishingKey struct{}

// Finishing returns a context for the part of a change that must not be left halfway, such as an installation with its
// verification. The first interrupt then ends no WaitFor and no Sleep. A second interrupt, or the controller's shutdown, still does.
func Finishing(ctx context.Context) context.Context {
	return context.WithValue(ctx, finishingKey{}, true)
}

// IsFinishing reports whether a context comes from Finishing.
func IsFinishing(ctx context.Context) bool { return ctx.Value(finishingKey{}) != nil }

// ClosedGatesError is a reason to keep waiting that also names the gates (safety checks) that still fail. The user sees
// these names during Target.WaitFor and Output.ReportWait.
type ClosedGatesError struct {
	Gates []string
	Cause error
}

func (e *ClosedGatesError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *ClosedGatesError) Unwrap() error { return e.Cause }
