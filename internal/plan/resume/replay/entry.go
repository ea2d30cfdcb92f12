// Package replay records what the calls of a Lua runbook have returned, and gives the same results to a later pass of
// the script: to the run after its plan, and to a resume. It knows neither Lua nor the journal. See ADR 125.
//
// A script cannot continue in the middle, so a resume executes it again from its first line. A call that is already
// recorded is then replayed: it returns its recorded result and does nothing. The package uses these terms:
//   - A pass is one execution of the script, and a Log is the record of a pass.
//   - A call is one use of a Lua function of pxrun. It is either a read or a change. An answer is the result of a read.
//   - A Scope is a part of the script whose calls come one after another, such as a Lua step.
//   - A review decides, before a resume, which recorded calls must run again. See ReviewPast.
package replay

// Kind says what an Entry records.
type Kind string

// The kinds that a script's calls write to the journal.
const (
	// Clock is a reading of the clock, and GuestSelection the first list of guests that a scope has read with a filter. Both
	// stay valid when their scope starts again.
	Clock          Kind = "clock"
	GuestSelection Kind = "selection"
	// Read is any other call that changed nothing.
	Read Kind = "read"
	// ChangeBegun says that a call is about to make a change, and ChangeDone has the results of that call.
	ChangeBegun Kind = "begun"
	ChangeDone  Kind = "change"
	// TaskFailed holds the error of a call whose task has failed. The error is replayed until a RunFailed entry follows.
	TaskFailed Kind = "failure"
	// CommandDone has the outputs of one command within a call. CommandDropped cancels the entry with the same Key.
	CommandDone    Kind = "command"
	CommandDropped Kind = "command_dropped"
	// FollowUpsNoted has notes about the follow-up tasks within a call, as JSON.
	FollowUpsNoted Kind = "follow_ups"
	// StepBegun says that a step begins. Its Value is the scope around it.
	StepBegun Kind = "step"
	// StepResult has what the function of a step has returned.
	StepResult Kind = "result"
	// ScriptUndoAdded says that the script registers the undo with the ID in Key.
	ScriptUndoAdded Kind = "undo"
	// The scope has raised an error. It is an ExplainedError if a read or a failed task came just before it, which a resume
	// retries. For an UnexplainedError, the resume must search for the cause.
	UnexplainedError Kind = "restart"
	ExplainedError   Kind = "recheck"
	// AnswerAtStop has the answer that a read gave at the time when the run stopped, which may differ from its first answer.
	AnswerAtStop Kind = "at_stop"
	// SourcesAtStop holds a digest of a task's arguments and source files, taken when the run stopped.
	SourcesAtStop Kind = "sources"
	// ParallelOrder records the order in which parallel items ran. Value has an ID for each time that an item continued.
	ParallelOrder Kind = "turns"
	// Guests has the state of the script's guests at the time when the script failed.
	Guests Kind = "guests"
	// Seed has the seed of the random numbers.
	Seed Kind = "seed"
)

// The kinds that record the decisions of a resume.
const (
	// Retry and Invalidated both make a recorded call run again. They differ for a read whose data the run itself has
	// overwritten, as in "read a setting, change it, restore it". Retry repeats that read. After Invalidated, the read is
	// still replayed, so the script restores the original setting.
	Retry       Kind = "retry"
	Invalidated Kind = "redo"
	// AnswerReplaced replaces the answer to a read.
	AnswerReplaced Kind = "revised"
	// FileKept says that somebody has changed a file that the call wrote, and that the user chose not to overwrite it. Value
	// identifies the write by its hosts and path alone, whereas Key also depends on the content.
	FileKept Kind = "kept"
	// StepReopened says that the function of a completed step may make new calls.
	StepReopened Kind = "reopened"
	// StepSkipped says that --from has skipped a step. StepReopened cancels it.
	StepSkipped Kind = "skipped"
	// FailuresReviewed says that all earlier failures have been decided on.
	FailuresReviewed Kind = "settled"
)

// Values with a fixed meaning.
const (
	// TimedOut is the result of a wait that has expired.
	TimedOut = "timed out"
	// AlwaysUndo is the Value of an UndoRan entry (see below) if that undo also runs after a success.
	AlwaysUndo = "always"
	// scriptBug marks an UnexplainedError whose error the script has not raised on purpose.
	scriptBug = "runtime"
)

// The kinds that stand for other events of the journal.
const (
	// RunFailed says that the run has failed, and was neither killed nor interrupted. Its resume retries the failures.
	RunFailed Kind = "ended"
	// StepCompleted says that the step in Scope is complete.
	StepCompleted Kind = "completed"
	// In these four kinds, Key is the ID of an undo. TaskUndoAdded says that the task in Value has made a temporary change.
	// UndoDropped says that later work has made an undo unnecessary. UndoRan is for the undos of both tasks and scripts.
	TaskUndoAdded Kind = "registered"
	UndoDropped   Kind = "dropped"
	UndoRan       Kind = "reverted"
	UndoBegun     Kind = "reverting" // only for the script's own undos
)

// Entry is one fact about a run of a script.
type Entry struct {
	Kind Kind `json:"kind"`
	// Scope is the name of a step, or "" outside steps. "/#2" is appended for the second item of a parallel.
	Scope string `json:"scope,omitempty"`
	// Key identifies a call within its scope: a digest of its arguments, and a count of the calls with that digest.
	Key string `json:"key,omitempty"`
	// Value has the results. If it is empty, they are in the controller's File, or were not stored.
	Value string `json:"value,omitempty"`
	File  string `json:"file,omitempty"`
	// Checksum lets a controller without the File recognise the answer to a Read.
	Checksum string `json:"checksum,omitempty"`
	// Altered says that the answer in an AnswerAtStop differs from the first one. A secret answer has no Checksum to show that.
	Altered bool `json:"altered,omitempty"`
	// SkippedKey is set in a FileKept entry when a resume skips the call that would overwrite the file. It is the Key of the
	// skipped call, from which the next resume can tell whether the arguments have changed since.
	SkippedKey string `json:"skipped_key,omitempty"`
	// Tasks are the paths of the call's tasks, without the final number that tells repeated tasks apart.
	Tasks []string `json:"tasks,omitempty"`
	// Path is the numbered path of a called HCL runbook.
	Path string `json:"path,omitempty"`
	// On is what a Read has read, or what any other call may change.
	On Subject `json:"on,omitempty"`
	// Command is set in a CommandDone entry, and in a CommandDropped entry if it starts over. Value then has the reason.
	Command *Command `json:"command,omitempty"`
	// Observed is set in a StepResult. It says whether the step has changed outer variables. Older releases have not recorded that.
	Observed string `json:"observed,omitempty"`
	Use
}

func (e Entry) address() address { return address{e.Scope, e.Key} }

// isNotification reports whether the call only sends a message or a report to people, and so changes no machine.
func (e Entry) isNotification() bool { return e.On == Notification }

// Use is what earlier releases have recorded about a script's use of an answer. No decision depends on it.
type Use struct {
	Role  Role `json:"role,omitempty"`
	Calls int  `json:"calls,omitempty"`
}

// Role is "check", "guard" or "input".
type Role string

// Batch is the event that writes entries to the journal.
type Batch struct {
	Entries []Entry `json:"entries"`
}

// Kind implements event.Body.
func (Batch) Kind() string { return "script_recorded" }
