package watch

// NeedsDrainError is the refusal of a task that needs a drained host, for example because a guest has arrived there since
// the drain. The engine then checks whether the host must be drained again.
type NeedsDrainError struct {
	Cause error
	// EmptyAgain means that the host has since become empty without a new drain. The task then starts again, because
	// everything that it has read is outdated.
	EmptyAgain bool
	// Why is the reason for the second drain, unless guests have arrived.
	Why string
}

func (e *NeedsDrainError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *NeedsDrainError) Unwrap() error { return e.Cause }
