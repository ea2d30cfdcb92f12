package engine

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// When a resume writes or removes a file for the second time, the file modules first save a copy. They learn what the run
// did before the resume through the interface ability.Resumed, which this file implements from the journal. In a new run,
// there is no earlier journal, and Config.Past is nil.

// HasEarlierChange reports whether any task began a change with a matching ID before this resume.
func (t *target) HasEarlierChange(matches func(id string) bool) bool {
	past := t.e.cfg.Past
	return past != nil && slices.ContainsFunc(past.Progress, func(entry progress.Entry) bool {
		return entry.Kind == progress.Began && matches(entry.Change)
	})
}

// RepeatsWork reports whether this task began the change, or was completed on this host, before this resume.
func (t *target) RepeatsWork(changeID string) bool {
	// A Lua script knows this from its own record of calls, even if an edit has renamed the task.
	if t.b.scriptCall.FinishedBefore() {
		return true
	}
	past := t.e.cfg.Past
	return past != nil && slices.ContainsFunc(past.Progress, func(entry progress.Entry) bool {
		if entry.Step != t.n.task.Path {
			return false
		}
		if entry.Kind == progress.Began { // In a loop, the recorded ID ends with "[ITEM]".
			return entry.Change == changeID || strings.HasPrefix(entry.Change, changeID+"[")
		}
		// A task with run_once is completed for all hosts by any one of them.
		return entry.Kind == progress.Completed && (entry.Host == t.Host().Name || t.n.once())
	})
}

// NoteWritten keeps only a short checksum, and only on the controller, because the content may be secret.
func (t *target) NoteWritten(path, sum string) {
	if store := t.e.cfg.Outputs; store != nil {
		_ = store.SaveOutputs(t.writtenKey(path), []byte(resume.Checksum(t.e.cfg.RunID, sum))) // without it, a resume saves a copy
	}
}

// HasWritten compares with the record of NoteWritten.
func (t *target) HasWritten(path, sum string) bool {
	stored := t.e.loadRecord(t.writtenKey(path))
	return sum != "" && string(stored) == resume.Checksum(t.e.cfg.RunID, sum)
}

func (t *target) writtenKey(path string) string { return "written " + t.Host().Name + "/" + path }
