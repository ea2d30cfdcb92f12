package replay

import (
	"slices"
	"strings"
	"unicode"
)

// This file handles volatile reads, whose answers contain the time or random numbers. A resume keeps their first
// answers. A new answer matters only if it changes the outcome of a condition or a check in the script.

// isOnlyVolatile reports whether the present answer of a volatile read leads to the same calls, apart from its own text.
func (r *reviewer) isOnlyVolatile(c *pastCall) bool {
	read, now := r.described[c.address()], r.presentAnswer(c)
	if !read.Volatile || now.Failed {
		return false
	}
	t := r.dryRunWith(c.decision(Revised, now.Value))
	before, after := r.current.visitsByScope(), t.visitsByScope()
	for i := range min(len(before), len(after)) {
		old := before[i]
		if old.address == after[i].address {
			continue
		}
		if !differOnlyIn(r.described[old.address], r.described[after[i].address], read.First.Text, now.Text) {
			return false
		}
		if r.steersDryRun(old) {
			return true
		}
	}
	return len(before) == len(after) && t.failed() == r.current.failed()
}

// steersDryRun reports whether the script may depend on the call's result. With different arguments the call has no
// recorded result, so the rest of the dry run is then meaningless.
func (r *reviewer) steersDryRun(v *visit) bool {
	wasChange := v.replayed && r.past.calls[v.address].Kind == Change
	isRead := !v.changes && !wasChange && r.described[v.address].Reads != ""
	return isRead || v.inFinishedStep || r.outputUsed[v.address]
}

// differOnlyIn reports whether two calls are equal without the words of two answers. Numbers are ignored, since scripts
// calculate with times.
func differOnlyIn(a, b Description, first, present string) bool {
	withoutAnswers := strings.NewReplacer(strings.TrimSpace(first), " ", strings.TrimSpace(present), " ")
	ownWords := func(d Description) []string {
		words := strings.FieldsFunc(withoutAnswers.Replace(d.Work), func(r rune) bool { return !unicode.IsLetter(r) })
		return slices.DeleteFunc(words, func(word string) bool { return strings.Contains(first+" "+present, word) })
	}
	return a.Function == b.Function && a.Machine == b.Machine && slices.Equal(ownWords(a), ownWords(b))
}
