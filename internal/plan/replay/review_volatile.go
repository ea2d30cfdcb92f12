package replay

import (
	"slices"
	"strings"
	"unicode"
)

// A volatile read of a Lua runbook, such as the command date, gives another result ("answer") every time. A resume
// keeps the first answer without asking, unless the new answer changes the outcome of a condition or a check.
//
// To find that out, a dry run executes the script with the new answer and makes no change. Its calls are
// compared with those of r.predictedResume, the dry run with the first answer. "mkdir /backup/Tue" in place of
// "mkdir /backup/Mon" counts as the same call.

// isOnlyVolatile reports whether the present answer of a volatile read leads to the same calls, apart from its own text.
func (r *reviewer) isOnlyVolatile(c *pastCall) bool {
	read, now := r.describe(c), r.presentAnswer(c)
	if !read.Volatile || now.Failed {
		return false
	}
	dry := r.dryRunWithAnswer(c, now.Value)
	before, after := r.predictedResume.callsByScope(), dry.callsByScope()
	for i := range min(len(before), len(after)) {
		old := before[i]
		if old.address == after[i].address {
			continue // the same call with the same arguments
		}
		if !equalApartFromAnswers(r.descriptions[old.address], r.descriptions[after[i].address], read.FirstAnswer.Text, now.Text) {
			return false
		}
		if r.resultMayAffectScript(old) {
			return true // The dry run lacks the recorded result of this call, so only the calls up to here can be compared.
		}
	}
	return len(before) == len(after) && dry.failed() == r.predictedResume.failed()
}

// resultMayAffectScript reports whether the script's later calls may depend on the result of v.
func (r *reviewer) resultMayAffectScript(v *dryRunCall) bool {
	wasChange := v.replayed && v.record.Kind == ChangeDone
	calledForEffect := r.descriptions[v.address].Reads == ""
	isRead := !v.wouldChange && !wasChange && !calledForEffect
	return isRead || v.inCompletedStep || r.outputUsed[v.address]
}

// equalApartFromAnswers reports whether two calls are equal without the words of two answers. Numbers are ignored, since scripts
// calculate with times. With the answers "Mon 10:00" and "Tue 09:30", `mkdir /backup/Mon-10` equals `mkdir /backup/Tue-09`.
func equalApartFromAnswers(a, b Description, first, present string) bool {
	withoutAnswers := strings.NewReplacer(strings.TrimSpace(first), " ", strings.TrimSpace(present), " ")
	ownWords := func(d Description) []string {
		callText := withoutAnswers.Replace(d.Label)
		words := strings.FieldsFunc(callText, func(r rune) bool { return !unicode.IsLetter(r) })
		// The script may also have used only a part of an answer.
		return slices.DeleteFunc(words, func(word string) bool { return strings.Contains(first+" "+present, word) })
	}
	return a.Function == b.Function && a.Machine == b.Machine && slices.Equal(ownWords(a), ownWords(b))
}
