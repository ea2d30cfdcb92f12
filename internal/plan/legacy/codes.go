// Package legacy reads what releases up to 83fe4c56 stored only as sentences. It gives those sentences their codes, and
// compares saved plans that have no digest of values.
//
// The package is frozen: its old sentences and its digests are stored formats. Never reword them.
package legacy

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// TaskCode returns the code for the texts of a planned task, or "".
func TaskCode(deferred, skipped, condition string) string {
	switch {
	case deferred == "gets a plan and an approval of its own when the tasks before it are done":
		return reasons.SecondPlan
	case skipped == "left out by --only":
		return reasons.NotSelected
	case skipped == "its for_each is empty":
		return reasons.NoItems
	case skipped == "done before the run was resumed":
		return reasons.DoneBefore
	case condition == "unless another host has done so":
		return reasons.SharedPath
	}
	return ""
}

// WaitCode returns the code for the name of a wait, or "".
func WaitCode(name string) string { return codeIf(name == "the soak time is over", reasons.Soak) }

// ErrorCode returns the code for a host's error in a summary, or "".
func ErrorCode(text string) string {
	return codeIf(strings.HasPrefix(text, "not planned: "), reasons.NotPlanned)
}

// UndoCode returns the code for the summary of a finished undo, or "".
func UndoCode(summary string) string {
	return codeIf(strings.HasSuffix(summary, " (not in full)"), reasons.IncompleteUndo)
}

// AddRefusalCodes completes refusals that have no code.
func AddRefusalCodes(all module.Refusals) {
	for _, r := range all {
		if r != nil {
			r.Code = cmp.Or(r.Code, codeIf(r.Gate == "an incident stops the update", reasons.Incident))
		}
	}
}

// AddFindingCodes completes findings that have no code.
func AddFindingCodes(all []finding.Finding) {
	for i, f := range all {
		all[i].Code = cmp.Or(f.Code, codeIf(f.Subject == "updates that need rejected versions", reasons.HeldBack))
	}
}

func codeIf(matches bool, code string) string {
	if matches {
		return code
	}
	return ""
}
