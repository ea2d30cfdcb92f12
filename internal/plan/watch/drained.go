package watch

// DrainedError is a refusal of a task that needs its host drained. The engine then checks that the drain still holds.
type DrainedError struct {
	Cause error
	// Passed means that the host has since become empty without a new drain. The task then starts again, because
	// everything that it has read is outdated.
	Passed bool
}

func (e *DrainedError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *DrainedError) Unwrap() error { return e.Cause }
