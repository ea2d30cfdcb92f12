package legacy

import (
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// Suppose that an earlier release has saved a plan with the change "stop vm 100", which this release calls "shut down vm 100".
// The saved digest covers that text, so the plan would wrongly count as stale. Before the newly planned change c is hashed,
// these functions therefore replace each of its texts with the saved one, if both mean the same.

// WithReleasedPhrases restores the saved texts that differ only by the reworded phrases listed in phrases.go. It guesses
// nothing, so it is safe for every saved plan.
func WithReleasedPhrases(c, saved module.Change) module.Change {
	return withSavedTexts(c, saved, isKnownRewording)
}

// WithSavedWording is the fallback for the oldest plans, whose only digest covers the texts. It guesses which texts mean the
// same, but only if the saved change mentions all the values that c is about (c.Facts, such as "vm 100").
func WithSavedWording(c, saved module.Change) module.Change {
	if !hadFacts(c) || !mentionsAllFacts(saved.Summary+"\n"+saved.Final, c.Facts) {
		return c
	}
	c = withSavedTexts(c, saved, isLikelyRewording)
	c.Before = withSavedProse(c.Before, saved.Before, c.Prose)
	c.After = withSavedProse(c.After, saved.After, c.Prose)
	return c
}

func withSavedTexts(c, saved module.Change, isRewording func(text, old string) bool) module.Change {
	if isRewording(c.Summary, saved.Summary) {
		c.Summary = saved.Summary
	}
	if isRewording(c.Final, saved.Final) { // Final says why the change is irreversible.
		c.Final = saved.Final
	}
	if c.Undo != nil && saved.Undo != nil {
		undo := *c.Undo
		if isRewording(undo.Summary, saved.Undo.Summary) {
			undo.Summary = saved.Undo.Summary
		}
		c.Undo = &undo
	}
	return c
}

// withSavedProse restores the saved texts in the map Change.Before or Change.After. proseKeys are its keys that hold sentences.
func withSavedProse(values, saved any, proseKeys []string) any {
	savedFields, _ := saved.(map[string]any)
	return mapProse(values, proseKeys, func(key, text string) string {
		if old, _ := savedFields[key].(string); isLikelyRewording(text, old) {
			return old
		}
		return text
	})
}

// mentionsAllFacts reports whether a text has all facts that are strings, each as whole words.
func mentionsAllFacts(text string, facts []any) bool {
	for _, fact := range facts {
		words, _ := fact.([]string)
		if word, ok := fact.(string); ok {
			words = []string{word}
		}
		for _, w := range words {
			found, _ := regexp.MatchString(`(^|[^\w-])`+regexp.QuoteMeta(w)+`($|[^\w-])`, text) // invalid UTF-8 is not found
			if w != "" && !found {
				return false
			}
		}
	}
	return true
}

// isLikelyRewording assumes that two texts mean the same, unless there is a sign that a fact has changed.
func isLikelyRewording(text, old string) bool {
	switch {
	case strings.Contains(old, secret.Masked): // a masked value cannot be compared
		return false
	case !slices.Equal(wordsWithDigits(text), wordsWithDigits(old)): // "stop vm 100" and "stop vm 101"
		return false
	case isSubsequence(text, old), isSubsequence(old, text): // "remove vm 100" and "remove vm 100 and its disks"
		return false
	}
	return countClauses(text) == countClauses(old)
}

func countClauses(text string) int { return 1 + strings.Count(text, ": ") + strings.Count(text, "; ") }

var numberedWord = lazy.Compile(`[\w.+~-]*\d(?:[\w.+~-]*\w)?`)

// wordsWithDigits returns the words that contain a digit, such as IDs, versions and sizes, in order.
func wordsWithDigits(text string) []string { return numberedWord.FindAllString(text, -1) }

func isSubsequence(part, whole string) bool {
	for i := 0; i < len(whole) && part != ""; i++ {
		if whole[i] == part[0] {
			part = part[1:]
		}
	}
	return part == ""
}
