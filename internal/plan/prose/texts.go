// Package prose has the phrases that the engine and several reports must word alike.
package prose

import (
	"strings"

	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// WithoutSubject shortens a sentence for a list that names its subject already: "vm 100 is locked" becomes "is locked".
func WithoutSubject(sentence, subject string) string {
	return strings.TrimPrefix(sentence, subject+" ")
}

// DoneBefore is the reason for skipping what an earlier process of the run has completed.
const DoneBefore = "done before the run was resumed"

// IncompleteUndoSuffix ends the summary of an undo that ran without an error but did only a part of its work.
const IncompleteUndoSuffix = " (not in full)"

// UndoOutcome is the line for an undo that ran without an error. code is the reason code of the undo's event.
func UndoOutcome(summary, code string) string {
	if code == reasons.IncompleteUndo {
		return "not completed: " + strings.TrimSuffix(summary, IncompleteUndoSuffix) + " (see the warning)"
	}
	return "reverted: " + summary
}
