package progress

import "slices"

// This file sums up the journal of a run for its resume. A position is the number of an entry in the journal, counted
// from 1. An item is one element of a task's for_each.

// Key names a task on a host.
type Key struct{ Step, Host string }

// Index is the progress of a run.
type Index struct {
	Tasks map[Key]Task
	// Temporary has the paths of the tasks that have registered an undo. MayHaveEnded and Renewed are subsets of it.
	Temporary map[string]bool
	// MayHaveEnded has the tasks that a resume always plans again, because the journal cannot show that their change is in effect:
	// the change expires unless a running process renews it, or an older version has registered its undo.
	MayHaveEnded map[string]bool
	// Renewed has the tasks whose temporary changes all need regular renewal, as a silence of alerts does. Such a task may run
	// again at any time, so a resume that repeats it need not repeat the tasks after it.
	Renewed map[string]bool
	// A run that stops checks its finished work. Checks has the newest result for each item, and CheckCount how often it was checked.
	Checks     map[Work]Check
	CheckCount map[Work]int
	// Choices are the answers to the doubts of earlier resumes, oldest first. WasEdited says that a resume followed an edit.
	Choices   []Choice
	WasEdited bool
	// LateDoubts arose while the run was in progress. The next resume must ask about them.
	LateDoubts []Choice
	// stops has the position of each RunEnded.
	stops []int
}

// NewIndex reads entries in the order of the journal.
func NewIndex(entries []Entry) Index {
	index := Index{
		Tasks: map[Key]Task{}, Temporary: map[string]bool{}, MayHaveEnded: map[string]bool{}, Renewed: map[string]bool{},
		Checks: map[Work]Check{}, CheckCount: map[Work]int{},
	}
	for i, e := range entries {
		position := i + 1
		switch e.Kind {
		case RunEnded:
			index.stops = append(index.stops, position)
		case Temporary:
			isFirst := !index.Temporary[e.Step]
			index.Temporary[e.Step] = true
			index.MayHaveEnded[e.Step] = index.MayHaveEnded[e.Step] || e.MayHaveEnded
			index.Renewed[e.Step] = e.Renewed && (isFirst || index.Renewed[e.Step])
		case WorkChecked:
			for _, check := range e.Checked.Checks {
				index.Checks[check.Work] = check
				index.CheckCount[check.Work]++
			}
		case ResumeChosen:
			addChoices(&index, e.Chosen, position)
		default:
			key := Key{e.Step, e.Host}
			task, known := index.Tasks[key]
			if !known {
				task = newTask()
			}
			addTaskEntry(&task, e, position)
			index.Tasks[key] = task
		}
	}
	for change := range possiblyMadeChanges(entries) {
		addItems(index.Tasks[change.task].ChangedItems, change.id)
	}
	return index
}

// addChoices adds the answers that a resume has recorded. Each closes the open doubts about the same work.
func addChoices(x *Index, chosen *Chosen, position int) {
	x.WasEdited = x.WasEdited || chosen.Edited
	for _, choice := range chosen.Choices {
		choice.Position = position
		x.Choices = append(x.Choices, choice)
		x.LateDoubts = slices.DeleteFunc(x.LateDoubts, func(doubt Choice) bool { return doubt.Work == choice.Work })
	}
	x.LateDoubts = append(x.LateDoubts, chosen.LateDoubts...)
}

type taskChange struct {
	task Key
	id   string
}

// possiblyMadeChanges returns the changes that have begun, and are not known to have left the host unchanged. After a
// crash, these include changes without any outcome.
func possiblyMadeChanges(entries []Entry) map[taskChange]bool {
	changes := map[taskChange]bool{}
	for _, e := range entries {
		change := taskChange{Key{e.Step, e.Host}, e.Change}
		switch e.Kind {
		case Began:
			changes[change] = true
		case NotMade, Unchanged:
			delete(changes, change)
		default:
		}
	}
	return changes
}

// StopsBefore counts how often the run had ended before a position.
func (x *Index) StopsBefore(position int) int {
	count, _ := slices.BinarySearch(x.stops, position)
	return count
}

// FailedBeforeKill reports whether a task has failed, and no RunEnded follows: the process was killed after the failure.
func (x *Index) FailedBeforeKill(k Key) bool {
	t := x.Tasks[k]
	stillFailed := t.Ending == Failed && t.End > t.LastChange
	runEndedSince := x.StopsBefore(t.End) < len(x.stops)
	return stillFailed && !runEndedSince
}
