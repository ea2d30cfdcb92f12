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
	// Unchanged is Made for a command that does not count as a change.
	Unchanged
	// WorkChecked has in Entry.Checked the state in which a failed or cancelled run has left its finished work.
	WorkChecked
	// ResumeChosen has in Entry.Chosen the user's answers to the doubts of a resume.
	ResumeChosen
)

// Entry is one event of the journal. Host is the host for which the task acted, and Change the ID of a change.
type Entry struct {
	Kind               Kind
	Step, Host, Change string
	// Failure is the error of a task that has failed or was refused. Handled says that it is ignored or rescued.
	Failure    string
	Handled    bool
	Identities *Identities // the digest of each item's arguments, if the event has them
	Checksums  *Checksums
	Checked    *Checked
	Chosen     *Chosen
}

// Checksums has the resume.Checksum of a read's answer by the key of each item.
type Checksums map[string]string

// Rewind returns the entries with the given tasks reopened: their error texts and skips are removed. If a task's value
// in the map is true, its completed work is removed too.
func Rewind(entries []Entry, tasks map[Key]bool) (kept []Entry) {
	for _, e := range entries {
		dropsCompleted, reopened := tasks[Key{e.Step, e.Host}]
		switch {
		case !reopened || e.Kind == Temporary:
			kept = append(kept, e)
		case e.Kind == Failed:
			kept = append(kept, Entry{Kind: Failed, Step: e.Step, Host: e.Host})
		case e.Kind != Skipped && !dropsCompleted:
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
