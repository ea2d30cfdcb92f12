// Package finding describes problems that do not stop a run: something that the site declares is not in effect, and no
// planned change fixes it.
package finding

import (
	"cmp"
	"slices"
	"strings"
)

// State says in which way something is not in effect.
type State string

// The states.
const (
	Stopped     State = "stopped"
	Disabled    State = "disabled"
	Pending     State = "pending"
	Unreachable State = "unreachable"
	Overruled   State = "overruled"
	Failing     State = "failing"
	// Outdated is an outdated process or kernel. It is not stored, because pxrun status checks for it each time.
	Outdated State = "outdated"
)

// Severity uses the same values as the checks of pxrun status.
type Severity string

// The severities.
const (
	Critical Severity = "critical" // it does not work now
	Warning  Severity = "warning"
)

func (s State) severity() Severity {
	if s == Stopped || s == Unreachable || s == Failing {
		return Critical
	}
	return Warning
}

// Finding describes one declared object or setting that is not in effect.
type Finding struct {
	// Subject is what an admin calls it: "storage pbs", "VM 101". Host is "" if it is the whole cluster's.
	Subject string `json:"subject"`
	Host    string `json:"host,omitempty"`
	State   State  `json:"state"`
	// Text is a whole statement of what was seen, and Fix says how to go on.
	Text string `json:"text"`
	Fix  string `json:"fix,omitempty"`
	// Severity follows from State unless it is set.
	Severity Severity `json:"severity"`
	// The engine sets these. Task is RUNBOOK/NAME, and Item its key of for_each.
	Cluster string `json:"cluster,omitempty"`
	Task    string `json:"task,omitempty"`
	Item    string `json:"item,omitempty"`
	// Code identifies the kind of finding for programs, whatever the wording. It may be empty.
	Code string `json:"reason_code,omitempty"`
}

// Statement is the text with its fix.
func (f Finding) Statement() string {
	if f.Fix == "" {
		return f.Text
	}
	return f.Text + "; " + f.Fix
}

// Line formats the finding for a list.
func (f Finding) Line() string {
	if f.Host == "" {
		return f.Statement()
	}
	return f.Host + ": " + f.Statement()
}

// Map returns the finding with its free texts passed through a function, such as a redactor.
func (f Finding) Map(text func(string) string) Finding {
	f.Subject, f.Text, f.Fix, f.Item = text(f.Subject), text(f.Text), text(f.Fix), text(f.Item)
	return f
}

// List merges lists of findings. It removes duplicates, and puts critical findings first.
func List(parts ...[]Finding) (all []Finding) {
	seen := map[[2]string]bool{}
	for _, f := range slices.Concat(parts...) {
		if key := [2]string{f.Cluster, f.Line()}; !seen[key] {
			seen[key] = true
			all = append(all, f)
		}
	}
	slices.SortStableFunc(all, func(a, b Finding) int { return strings.Compare(string(a.Severity), string(b.Severity)) })
	return all
}

// Rated returns the finding with its Severity set.
func (f Finding) Rated() Finding {
	f.Severity = cmp.Or(f.Severity, f.State.severity())
	return f
}

// SwitchedOff is the finding about an object that is disabled while its task does not say so. on is the attribute that enables it.
func SwitchedOff(subject, on string) Finding {
	return Finding{Subject: subject, State: Disabled, Text: subject + " is disabled", Fix: on + " enables it"}
}
