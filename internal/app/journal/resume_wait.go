package journal

import (
	"os"
	"path/filepath"
)

const resumeWaitFile = "resume-wait.json"

// ResumeWait says why a resume has not begun yet. It is a file, because the attempt has no events before its engine starts.
type ResumeWait struct {
	Reason string `json:"reason"`
	// Cancellable says that the process heeds a Cancellation, although it has not detached yet.
	Cancellable bool `json:"cancellable,omitempty"`
}

// BeginResumeWait publishes a wait, or replaces the one before.
func (r *Run) BeginResumeWait(w ResumeWait) error { return writeJSON(r.Dir(), resumeWaitFile, w) }

// EndResumeWait withdraws the wait, if there is one.
func (r *Run) EndResumeWait() error { return os.RemoveAll(filepath.Join(r.Dir(), resumeWaitFile)) }

// ResumeWait is zero unless a resume is waiting. A killed process leaves its wait behind, so ask only for a running run.
func (s *Store) ResumeWait(id string) (w ResumeWait) {
	if readJSON(s.folder(id), resumeWaitFile, &w) != nil {
		return ResumeWait{}
	}
	return w
}
