// Package progress tells how far the earlier processes of a run have come with each task on each host.
//
// A resume reduces the journal to a list of Entry values, and NewIndex sums them up by task and host. An item is one
// element of a task's for_each, and a step is the path of a task.
package progress

// Kind is the type of an Entry.
type Kind int

// The kinds. Began, Made and NotMade are the start and the outcomes of one change.
// Completed, Skipped and Failed are the ends of a task on a host.
const (
	Began Kind = iota
	Made
	NotMade
	Completed
	Skipped
	Failed
	// Temporary says that the task has registered an undo, so its work may have been reverted since.
	Temporary
	// RunEnded says that a process has reported the end of the run, and so was not killed.
	RunEnded
	// Unchanged takes the place of the kind Made if a command has succeeded, but its changed_when is false.
	Unchanged
	// WorkChecked says that a failed or cancelled run has checked its finished work. Entry.Checked has the results.
	WorkChecked
	// ResumeChosen says that the user has chosen whether finished work runs again. Entry.Chosen has the choices.
	ResumeChosen
	// Reverted says that an undo of the task's before or after script has run, and may have reverted the work of Entry.Item.
	Reverted
	// Undone says that an undo of the task's own script has begun for Entry.Item.
	Undone
	// UndoneAlways takes the place of Undone if that undo also runs after a success.
	UndoneAlways
)

// Entry is one event of the journal. Host is the host for which the task acted, and Change the ID of a change.
type Entry struct {
	Kind               Kind
	Step, Host, Change string
	Item               string // only for Reverted, Undone and UndoneAlways
	Renewed            bool   // only for Temporary: the change expires unless it is renewed
	MayHaveEnded       bool   // only for Temporary; see Index.MayHaveEnded
	// Failure is the error of a task that has failed or was refused. Handled says that it is ignored or rescued.
	Failure    string
	Handled    bool
	Identities *Identities // the digest of each item's arguments, if the event has them
	Checksums  *Checksums
	Checked    *Checked
	Chosen     *Chosen
}

// Checksums maps the key of each item to the resume.Checksum of the output of its read-only command.
type Checksums map[string]string

// Rewind edits the entries so that a resume retries the tasks of a failed block. Those tasks are the keys of revertedByTask.
// The value says whether the block's rescue or always section may have reverted the task's work.
func Rewind(entries []Entry, revertedByTask map[Key]bool) (kept []Entry) {
	for _, e := range entries {
		wasReverted, isRetried := revertedByTask[Key{e.Step, e.Host}]
		switch {
		case !isRetried:
			kept = append(kept, e)
		case e.Kind == Temporary: // A retry does not alter the fact that the task has an undo.
			kept = append(kept, e)
		case e.Kind == Failed: // The task stays failed. Without the error text, the resume retries it instead of reporting that error.
			kept = append(kept, Entry{Kind: Failed, Step: e.Step, Host: e.Host})
		case e.Kind == Skipped: // Drop it, because the failure may have caused the skip.
		case wasReverted: // Drop it, because the work must be done again.
		default:
			kept = append(kept, e)
		}
	}
	return kept
}

// Outputs keeps what tasks have printed or read, from one process of a run to the next. It is not part of the journal,
// which is copied to other machines and shown to more people.
type Outputs interface {
	SaveOutputs(key string, data []byte) error
	// LoadOutputs reports false if nothing is stored under the key.
	LoadOutputs(key string) ([]byte, bool)
}
