package watch

// DrainedError is a refusal of a task that needs its host drained. The engine then checks that the drain still holds.
type DrainedError struct {
	Cause error
	// Passed says that the host has become empty by itself since. The task begins anew, as all that it had seen is old.
	Passed bool
}

func (e *DrainedError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *DrainedError) Unwrap() error { return e.Cause }
