package traits

// Modules use these optional interfaces to pass what a task has produced to the engine. A target is the module.Target that the
// engine gives to a module, which finds the additional methods by a type assertion.

// OutputKeeper is a target that takes the outputs of a command, which no later read can give.
type OutputKeeper interface {
	// KeepOutputs makes a value of the module's output type the result of the task, also if the task then fails.
	KeepOutputs(outputs any)
	// OutputsUsed reports whether a later task may use the outputs, so that they must be complete.
	OutputsUsed() bool
}

// UnchangedReporter is a target that can leave a command out of the run's changes.
type UnchangedReporter interface {
	// ReportUnchanged says that the command which has just run does not count as a change.
	ReportUnchanged()
}

// Printer is implemented by the arguments of a task that shows a value.
type Printer interface {
	// Printed is the value as text. redact masks the known secrets in a string.
	Printed(redact func(string) string) string
}
