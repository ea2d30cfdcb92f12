package replay

import (
	"slices"
	"strings"
	"unicode"
)

// A volatile read of a Lua runbook, such as the command date, gives another result ("answer") every time. A resume
// keeps the first answer without asking, unless the present answer changes the outcome of a condition or a check.
//
// To find that out, a dry run executes the script with the present answer and makes no change. Its calls are
// compared with those of r.predictedResume, the dry run with the first answer. "mkdir /backup/Tue" in place of
// "mkdir /backup/Mon" counts as the same call.

// isOnlyVolatile reports whether the present answer of a volatile read leads to the same calls, apart from its own text.
func (r answerReview) isOnlyVolatile(c *pastCall) bool {
	read, present := r.describe(c), r.presentAnswer(c)
	if !read.Volatile || present.Failed {
		return false
	}
	dry := r.dryRunWithAnswer(c, present.Value)
	withFirstAnswer, withPresentAnswer := r.predictedResume.callsByScope(), dry.callsByScope()
	for i := range min(len(withFirstAnswer), len(withPresentAnswer)) {
		call, matchingCall := withFirstAnswer[i], withPresentAnswer[i]
		if call.address == matchingCall.address {
			continue // the same call with the same arguments
		}
		a, b := r.descriptions[call.address], r.descriptions[matchingCall.address]
		if !equalApartFromAnswers(a, b, read.FirstAnswer.Text, present.Text) {
			return false
		}
		// The journal has a result for "ls /backup/Mon", but none for "ls /backup/Tue". If the script uses that result, its later
		// calls cannot be compared. All calls up to here have matched, which is taken as enough.
		if r.resultMayAffectScript(call) {
			return true
		}
	}
	return len(withFirstAnswer) == len(withPresentAnswer) && dry.failed() == r.predictedResume.failed()
}

// resultMayAffectScript reports whether the script's later calls may depend on the result of v.
func (r answerReview) resultMayAffectScript(v *dryRunCall) bool {
	wasChange := v.replayed && v.record.Kind == ChangeDone
	isChange := v.wouldChange || wasChange
	isRead := r.descriptions[v.address].Reads != "" && !isChange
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
