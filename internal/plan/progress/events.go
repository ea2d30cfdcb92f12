package progress

import (
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file defines two journal events for the resume of an HCL runbook. When a run stops, it checks its finished tasks
// once more and writes Checked, so that a resume can tell what other people have changed since. If the resume cannot
// tell whether finished work must run again (a doubt), it asks the user, and writes the answers as Chosen.

// Identities has the digest of a task's arguments for each key of its for_each; see package identity.
type Identities map[string]string

// Work names one item of a task on a host.
type Work struct {
	Step string `json:"step"`
	Host string `json:"host"`
	Item string `json:"item,omitempty"`
}

// The states of finished work. Intact means that a task had nothing to do, or that a read or check passed.
// The empty state means that the work could not be checked.
const (
	Intact  = "intact"
	Altered = "altered"
)

// Check is the state of finished work when the run stopped.
type Check struct {
	Work
	State string `json:"state,omitempty"`
	// Identity is the digest of the task's arguments, evaluated with the host's facts at the time of the check. It is set
	// only for a task that uses facts.
	Identity string `json:"identity,omitempty"`
	// Checksum is the resume.Checksum of a read's answer, unless that answer may be secret.
	Checksum string `json:"checksum,omitempty"`
	// File is set for a task that manages a file.
	File Fingerprint `json:"file,omitzero"`
}

// Fingerprint has the digests by which a resume recognises a managed file.
type Fingerprint struct {
	// Arguments is the identity of the task.
	Arguments string `json:"arguments"`
	Path      string `json:"path"`
	// State covers the content, mode and owner. It is "" if the task's module does not report them.
	State string `json:"state,omitempty"`
}

// Checked is the event with which a run that fails or is cancelled records the state of its finished work.
type Checked struct {
	Checks []Check `json:"checks"`
}

// Kind implements event.Body.
func (Checked) Kind() string { return "work_checked" }

// Choice is a person's answer to one doubt.
type Choice struct {
	Work
	resume.Decision
	// Label distinguishes the doubt from a later one with the same reason.
	Label string `json:"occasion,omitempty"`
	// Position is set by NewIndex.
	Position int `json:"-"`
}

// Chosen is the event with which a resume records, before its first change, what later resumes must respect.
type Chosen struct {
	// Edited says that the runbook or its arguments were edited.
	Edited  bool     `json:"edited,omitempty"`
	Choices []Choice `json:"choices,omitempty"`
	// LateDoubts arose during the run, and have an event of their own. The next resume must ask about them.
	LateDoubts []Choice `json:"late_doubts,omitempty"`
}

// Kind implements event.Body.
func (Chosen) Kind() string { return "resume_chosen" }
