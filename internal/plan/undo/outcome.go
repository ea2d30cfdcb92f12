package undo

import "strings"

// Incomplete ends the summary of an undo that ran without an error but did not do all of its work.
const Incomplete = " (not completed: see the warning)"

// Outcome is the line for an undo that ran without an error.
func Outcome(summary string) string {
	if what, ok := strings.CutSuffix(summary, Incomplete); ok {
		return "not completed: " + what + " (see the warning)"
	}
	return "reverted: " + summary
}
