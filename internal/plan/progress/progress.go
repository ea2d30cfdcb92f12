// Package progress tells how far the earlier processes of a run have come with each task on each host.
//
// A resume reduces the journal to a list of Entry values, and NewIndex sums them up by task and host. An item is one
// element of a task's for_each, and a step is the path of a task.
package progress

import (
	"maps"
	"slices"
	"strings"
)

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
	// WorkChecked and ResumeChosen carry the events Checked and Chosen.
	WorkChecked
	ResumeChosen
)

// Entry is one event of the journal. Host is the host for which the task acted, and Change the ID of a change.
type Entry struct {
	Kind               Kind
	Step, Host, Change string
	// Failure is the error of a task that has failed or was refused. Handled says that it is ignored or rescued.
	Failure    string
	Handled    bool
	Identities *Identities
	Checksums  *Checksums
	Checked    *Checked
	Chosen     *Chosen
}

// Checksums has the resume.Checksum of a read's answer by the key of each item.
type Checksums map[string]string

// Task is the progress of one task on one host. Its numbers are positions in the journal, counted from 1; 0 means never.
type Task struct {
	// LastChange is when the task last began a change, and End when it last ended, with the kind Ending.
	LastChange, End int
	Ending          Kind
	// Failure and Handled describe the task's last end. They are cleared when another change begins.
	Failure string
	Handled bool
	// Made has the changes that succeeded and were not begun again, by their IDs.
	Made map[string]int
	// BegunItems and ChangedItems have the keys of the items that began a change, and that made one. The key "" is any item.
	// A change whose outcome is unknown counts as made.
	BegunItems, ChangedItems map[string]bool
	// UnchangedItems has the keys of the items whose command has run and did not count as a change.
	UnchangedItems map[string]bool
	// Identities holds the digest of the arguments with which each item last ran. MadeWith lists, by that digest, the
	// items that made a change.
	Identities Identities
	MadeWith   map[string][]string
	// Checksums holds the checksum of the value that each item last read.
	Checksums Checksums
}

func newTask() Task {
	return Task{
		Made: map[string]int{}, MadeWith: map[string][]string{}, Identities: Identities{}, Checksums: Checksums{},
		BegunItems: map[string]bool{}, ChangedItems: map[string]bool{}, UnchangedItems: map[string]bool{},
	}
}

// Latest is the position of the task's last change or end.
func (t Task) Latest() int { return max(t.End, t.LastChange) }

// MadeAt is the position at which a change of an item last succeeded. The key "" is any item.
func (t Task) MadeAt(item string) (position int) {
	suffix := "[" + item + "]"
	for id, at := range t.Made {
		if item == "" || strings.HasSuffix(id, suffix) {
			position = max(position, at)
		}
	}
	return position
}

// HasMade reports whether a change of an item has succeeded.
func (t Task) HasMade(item string) bool { return t.MadeAt(item) > 0 }

// addMadeWith lists the item of a successful change under the digest of its present arguments.
func (t Task) addMadeWith(change string) {
	items := map[string]bool{}
	addItems(items, change)
	for item := range items {
		if identity := t.Identities[item]; identity != "" && !slices.Contains(t.MadeWith[identity], item) {
			t.MadeWith[identity] = append(t.MadeWith[identity], item)
		}
	}
}

// IsDone reports whether the task has ended without a failure, and has begun no change since.
func (t Task) IsDone() bool { return t.End > t.LastChange && t.Ending != Failed }

// Key names a task on a host.
type Key struct{ Step, Host string }

// Index is the progress of a run.
type Index struct {
	Tasks map[Key]Task
	// Temporary has the steps that have registered an undo.
	Temporary map[string]bool
	// Checks has the newest check of finished work, and CheckCount the number of its checks.
	Checks     map[Work]Check
	CheckCount map[Work]int
	// Choices are the answers to the doubts of earlier resumes, oldest first. WasEdited says that a resume followed an edit.
	Choices   []Choice
	WasEdited bool
	// LateDoubts has the Chosen.LateDoubts that no choice has answered yet.
	LateDoubts []Choice
	// stops has the position of each RunEnded.
	stops []int
}

// StopsBefore counts how often the run had ended before a position.
func (x Index) StopsBefore(position int) int {
	count, _ := slices.BinarySearch(x.stops, position)
	return count
}

// FailedBeforeKill reports whether a task has failed, and the run has not come to its end since.
func (x Index) FailedBeforeKill(k Key) bool {
	t := x.Tasks[k]
	stillFailed := t.Ending == Failed && t.End > t.LastChange
	runEndedSince := x.StopsBefore(t.End) < len(x.stops)
	return stillFailed && !runEndedSince
}

// NewIndex reads entries in the order of the journal.
func NewIndex(entries []Entry) Index {
	index := Index{Tasks: map[Key]Task{}, Temporary: map[string]bool{}, Checks: map[Work]Check{}, CheckCount: map[Work]int{}}
	possiblyMade := map[Entry]bool{} // the begun changes that are not known to have left the host unchanged
	for i, e := range entries {
		position := i + 1
		if addRunEntry(&index, e, position) {
			continue
		}
		key := Key{e.Step, e.Host}
		task, known := index.Tasks[key]
		if !known {
			task = newTask()
		}
		if e.Identities != nil {
			maps.Copy(task.Identities, *e.Identities)
		}
		if e.Checksums != nil {
			maps.Copy(task.Checksums, *e.Checksums)
		}
		change := Entry{Step: e.Step, Host: e.Host, Change: e.Change}
		switch e.Kind {
		case NotMade:
			delete(possiblyMade, change)
		case Began:
			possiblyMade[change] = true
			task.LastChange = position
			task.Failure = ""
			task.Handled = false
			delete(task.Made, e.Change)
			addItems(task.BegunItems, e.Change)
		case Unchanged:
			delete(possiblyMade, change)
			task.Made[e.Change] = position
			task.addMadeWith(e.Change)
			addItems(task.UnchangedItems, e.Change)
		case Made:
			task.Made[e.Change] = position
			task.addMadeWith(e.Change)
			addItems(task.ChangedItems, e.Change)
		default:
			task.End = position
			task.Ending = e.Kind
			task.Failure = e.Failure
			task.Handled = e.Handled
		}
		index.Tasks[key] = task
	}
	for change := range possiblyMade {
		addItems(index.Tasks[Key{change.Step, change.Host}].ChangedItems, change.Change)
	}
	return index
}

// addRunEntry adds an entry that is not about one task on one host. It reports false for any other entry.
func addRunEntry(x *Index, e Entry, position int) bool {
	switch e.Kind {
	case RunEnded:
		x.stops = append(x.stops, position)
	case Temporary:
		x.Temporary[e.Step] = true
	case WorkChecked:
		for _, check := range e.Checked.Checks {
			x.Checks[check.Work] = check
			x.CheckCount[check.Work]++
		}
	case ResumeChosen:
		x.WasEdited = x.WasEdited || e.Chosen.Edited
		for _, choice := range e.Chosen.Choices {
			choice.Position = position
			x.Choices = append(x.Choices, choice)
			x.LateDoubts = slices.DeleteFunc(x.LateDoubts, func(doubt Choice) bool { return doubt.Work == choice.Work })
		}
		x.LateDoubts = append(x.LateDoubts, e.Chosen.LateDoubts...)
	default:
		return false
	}
	return true
}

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

// addItems adds to items the item key in a change's ID, which ends in "[key]". A key may itself contain a bracket, so
// every possible suffix is added.
func addItems(items map[string]bool, id string) {
	items[""] = true
	rest, found := strings.CutSuffix(id, "]")
	for found {
		if _, rest, found = strings.Cut(rest, "["); found {
			items[rest] = true
		}
	}
}

// Outputs keeps what tasks have printed or read, from one process of a run to the next. It is not part of the journal,
// which is copied to other machines and shown to more people.
type Outputs interface {
	SaveOutputs(key string, data []byte) error
	// LoadOutputs reports false if nothing is stored under the key.
	LoadOutputs(key string) ([]byte, bool)
}
