// Package prose extracts information from free text: remedies, the messages of Lua and third-party modules, and texts
// in run records. The results are guesses, so no safety check may depend on them.
package prose

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

const (
	adviceString = `"(?:[^"\\]|\\.)*"`
	adviceValue  = adviceString + `|[\[{](?:` + adviceString + `|[^"\]}])*[\]}]|\w+`
)

// adviceWord also matches strings and flags, so that no word in them is taken for an attribute.
var adviceWord = lazy.Compile(adviceString +
	`|--arg \w+|(?:(?:longer|lower|higher) )?([\w./-]*\w)(?: = (?:` + adviceValue + `))?`)

// firstWord matches a string, or the value of the first entry of a map.
var firstWord = lazy.Compile(`^(?:\{ "\w+" = )?"(\w+)"`)

// Settings finds the words that look like attributes in the text of a fix or an override. A plain word such as "wait"
// counts only in "wait = 1" or "a longer wait".
func Settings(fix string) (all []permit.Setting) {
	for _, at := range adviceWord.Compiled().FindAllStringSubmatchIndex(fix, -1) {
		if at[2] < 0 {
			continue
		}
		name, value := fix[at[2]:at[3]], strings.TrimPrefix(fix[at[3]:at[1]], " = ")
		if len(name) == at[1]-at[0] && !strings.Contains(name, "_") {
			continue
		}
		s := permit.Setting{Attribute: name, Value: value, From: at[2], To: at[1]}
		if m := firstWord.FindStringSubmatch(value); m != nil {
			s.Word = m[1]
		}
		all = append(all, s)
	}
	return all
}

// NamesItsHost reports whether a change's summary mentions its host. If so, the change is about that host, and is not
// merely executed there.
func NamesItsHost(c module.Change) bool {
	separates := func(r rune) bool { return strings.ContainsRune(" ,:;()", r) }
	return slices.Contains(strings.FieldsFunc(c.Summary, separates), c.Host)
}

// WithoutSubject shortens a sentence for a list that names its subject already.
func WithoutSubject(saw, subject string) string { return strings.TrimPrefix(saw, subject+" ") }

// DoneBefore is the reason for skipping what an earlier process of the run has completed.
const DoneBefore = "done before the run was resumed"

// IncompleteUndo ends the summary of an undo that ran without an error but did only a part of its work.
const IncompleteUndo = " (not in full)"

// UndoOutcome is the line for an undo that ran without an error.
func UndoOutcome(summary, code string) string {
	if code == reasons.IncompleteUndo {
		return "not completed: " + strings.TrimSuffix(summary, IncompleteUndo) + " (see the warning)"
	}
	return "reverted: " + summary
}
