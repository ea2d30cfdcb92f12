package traits

// Reach says how much of the world a task reads or changes.
type Reach int

// The reaches.
const (
	// Nothing is the reach of a task that only evaluates its arguments, or that acts whatever the state is.
	Nothing Reach = iota
	// Listed covers only the listed paths. A task that only waits has this reach without any path.
	Listed
	// Objects is what Proxmox VE manages. Its modules tell each other of their changes through forecasts.
	Objects
	// System is the operating system of the task's host: its files, units, packages and accounts.
	System
	// Anything is the reach of the site's own code.
	Anything
)

// Footprint says what one task reads and may change, given its arguments. The plan uses it to find the tasks that an
// earlier change may affect.
type Footprint struct {
	// Reads is what the task's plan and outputs depend on. With System, ReadPaths lists the files and directories that the
	// task reads.
	Reads     Reach
	ReadPaths []string
	// Volatile says that the read gives a different answer each time, as a clock does.
	Volatile bool
	// Writes is what the task's changes may alter. With Listed, those are WritePaths.
	Writes     Reach
	WritePaths []string
	// Link says that the written path is a symbolic link, so that changing it changes every path below it.
	Link bool
	// Parents says that the task also creates the missing directories above the written path.
	Parents bool
	// Deletion describes what the task deletes if it exists, such as "delete /tmp/build". It is "" for other tasks.
	Deletion string
	// IsCommand says that the outputs come from the change itself, so a task that made no change has none.
	IsCommand bool
	// ChangedWhen, if set, decides whether the task's command counts as a change.
	ChangedWhen *Condition
}

// Footprinter is implemented by the arguments of the general modules. An argument that is not known yet has its zero value.
type Footprinter interface{ Footprint() Footprint }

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
