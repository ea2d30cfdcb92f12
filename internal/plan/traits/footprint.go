package traits

// The plan compares what each task reads with what earlier tasks may write, to find the tasks that it cannot predict. Examples:
//
//	task                    reads             writes
//	file /etc/motd          System, the path  Listed, the path
//	package                 System, /etc/apt  System
//	command                 Nothing           Anything
//	command with `creates`  System, the path  Anything
//	read-only command       Anything          Nothing
//
// A file task writes only its path. It reads System because more than a write to that path can alter the file: so can a package.

// Reach says how much a task reads or writes. The values are categories, and have no order.
type Reach int

// The reaches.
const (
	// Nothing means that the task does not read, or does not write.
	Nothing Reach = iota
	// Listed covers only the listed paths. A pause writes Listed without a path: it alters no file, but time passes, so a
	// command that reads Anything may see something else afterwards.
	Listed
	// Objects is what Proxmox VE manages, such as guests and storages.
	Objects
	// System is the operating system of the task's host: its files, units, packages and accounts.
	System
	// Anything is the reach of the user's own commands and scripts.
	Anything
)

// Footprint says what one task reads and may change, given its arguments.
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
	// IsCommand says that the task's change is a command or script of the user. The task has outputs only if that has run.
	IsCommand bool
	// GuardShowsResult says that a guard shows whether the command's work is in effect. `unless` does, but `only_if` does not.
	GuardShowsResult bool
	// ChangedWhen, if set, decides whether the task's command counts as a change.
	ChangedWhen *Condition
	FailedWhen  *Condition
}

// HasGuard reports whether a command has an argument, such as `creates` or `unless`, that reads the host to decide whether it runs.
func (f Footprint) HasGuard() bool { return f.Reads != Nothing }

// Footprinter is implemented by the arguments of the modules that are not specific to Proxmox VE, such as file and command.
// An argument that is not known yet has its zero value.
type Footprinter interface{ Footprint() Footprint }
