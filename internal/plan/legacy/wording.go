package legacy

import (
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// The digest of a plan that an earlier release has saved covers the sentences that describe its changes. If a sentence
// has been reworded since, the plan would wrongly count as stale. These functions give a newly planned change the saved
// sentences back before it is hashed, but only where both say the same. Change.Facts are the values behind a sentence.

// WithReleasedPhrases restores the saved texts that a fixed table of reworded phrases (phrases.go) explains. It guesses
// nothing, so it is safe for every saved plan.
func WithReleasedPhrases(c, saved module.Change) module.Change {
	return withSavedTexts(c, saved, func(text, old string) string {
		if isKnownRewording(text, old) {
			return old
		}
		return text
	})
}

// WithSavedWording is the fallback for the oldest plans, whose only digest covers the texts. It guesses that two texts such
// as "stop vm 100" and "shut down vm 100" mean the same, if the saved one mentions all of c.Facts.
func WithSavedWording(c, saved module.Change) module.Change {
	if !hadFacts(c) || !mentionsAllFacts(saved.Summary+"\n"+saved.Final, c.Facts) {
		return c
	}
	c = withSavedTexts(c, saved, oldWording)
	c.Before = withSavedProse(c.Before, saved.Before, c.Prose)
	c.After = withSavedProse(c.After, saved.After, c.Prose)
	return c
}

// withSavedProse restores the wording in Change.Before or Change.After, for the keys that hold explanations.
func withSavedProse(values, saved any, keys []string) any {
	savedFields, _ := saved.(map[string]any)
	return mapProse(values, keys, func(key, text string) string {
		old, _ := savedFields[key].(string)
		return oldWording(text, old)
	})
}

func withSavedTexts(c, saved module.Change, choose func(text, old string) string) module.Change {
	c.Summary = choose(c.Summary, saved.Summary)
	c.Final = choose(c.Final, saved.Final) // says why the change is irreversible
	if c.Undo != nil && saved.Undo != nil {
		undo := *c.Undo
		undo.Summary = choose(undo.Summary, saved.Undo.Summary)
		c.Undo = &undo
	}
	return c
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

// oldWording returns old if text can be a rewording of it, and text otherwise. The old text may show a fact that no longer
// holds, so the two must have the same numbers and as many clauses, and neither may be the other with something left out.
func oldWording(text, old string) string {
	clauses := func(s string) int { return strings.Count(s, ": ") + strings.Count(s, "; ") }
	sameContent := clauses(text) == clauses(old) && slices.Equal(wordsWithDigits(text), wordsWithDigits(old))
	omitsSomething := isSubsequence(text, old) || isSubsequence(old, text)
	if strings.Contains(old, secret.Masked) || !sameContent || omitsSomething {
		return text
	}
	return old
}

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
