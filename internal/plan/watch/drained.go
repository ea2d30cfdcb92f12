package watch

// NeedsDrainError is a refusal of a task that needs its host drained. The engine then checks that the drain still holds.
type NeedsDrainError struct {
	Cause error
	// EmptyAgain means that the host has since become empty without a new drain. The task then starts again, because
	// everything that it has read is outdated.
	EmptyAgain bool
}

func (e *NeedsDrainError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *NeedsDrainError) Unwrap() error { return e.Cause }
