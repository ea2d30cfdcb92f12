package module

// ClosedGatesError is a reason to keep waiting that also names the gates (safety checks) that still fail. The user sees
// these names during Target.WaitFor and Output.ReportWait.
type ClosedGatesError struct {
	Gates []string
	Cause error
}

func (e *ClosedGatesError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *ClosedGatesError) Unwrap() error { return e.Cause }
