// Package prose reads what exists only as a sentence: remedies, the texts of Lua and third-party modules, and those in
// the records of runs. No safeguard may rest on it.
package prose

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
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

// Settings are what looks like an attribute in a fix, or in an override that is no value. A plain word such as "wait"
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

// NamesItsHost reports whether a change says that it is about its host, and is not merely made there.
func NamesItsHost(c module.Change) bool {
	separates := func(r rune) bool { return strings.ContainsRune(" ,:;()", r) }
	return slices.Contains(strings.FieldsFunc(c.Summary, separates), c.Host)
}

// WithoutSubject shortens a sentence for a list that names its subject already.
func WithoutSubject(saw, subject string) string { return strings.TrimPrefix(saw, subject+" ") }

// DoneBefore is the reason for skipping what an earlier process of the run has completed. Plans have no other mark of it.
const DoneBefore = "done before the run was resumed"

// NotPlanned begins the error of a task that only follows from that of another. Records have no other mark of it.
const NotPlanned = "not planned: "

// IsNotPlanned reports whether an error in a record is of that kind.
func IsNotPlanned(reason string) bool { return strings.HasPrefix(reason, NotPlanned) }

// IncompleteUndo ends the summary of an undo that ran without an error but did only a part of its work. Records store it.
const IncompleteUndo = " (not in full)"

// UndoOutcome is the line for an undo that ran without an error.
func UndoOutcome(summary string) string {
	if what, ok := strings.CutSuffix(summary, IncompleteUndo); ok {
		return "not completed: " + what + " (see the warning)"
	}
	return "reverted: " + summary
}

// A Rewording has pairs of phrases: one that saved plans digest, and the clearer one that is displayed instead.
type Rewording []string

// Display returns a digested text as people should see it.
func (r Rewording) Display(text string) string { return strings.NewReplacer(r...).Replace(text) }
