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

// WithReleasedPhrases copies texts from the matching change of a saved plan to c, where they differ only in known
// phrases.
func WithReleasedPhrases(c, saved module.Change) module.Change {
	return mergeTexts(c, saved, func(text, old string) string {
		if isKnownRewording(text, old) {
			return old
		}
		return text
	})
}

// WithSavedWording copies texts from the matching change of a saved plan to c, where they differ only in wording. This
// is needed for a saved plan without a facts digest, whose digest covers the old texts.
func WithSavedWording(c, saved module.Change) module.Change {
	if !hadFacts(c) || !mentions(saved.Summary+"\n"+saved.Final, c.Facts) {
		return c
	}
	c = mergeTexts(c, saved, oldWording)
	wordingFrom := func(values any) func(key, text string) string {
		return func(key, text string) string {
			fields, _ := values.(map[string]any)
			old, _ := fields[key].(string)
			return oldWording(text, old)
		}
	}
	c.Before, c.After = mapProse(c.Before, c.Prose, wordingFrom(saved.Before)), mapProse(c.After, c.Prose, wordingFrom(saved.After))
	return c
}

func mergeTexts(c, saved module.Change, choose func(text, old string) string) module.Change {
	c.Summary = choose(c.Summary, saved.Summary)
	c.Final = choose(c.Final, saved.Final)
	if c.Undo != nil && saved.Undo != nil {
		undo := *c.Undo
		undo.Summary = choose(undo.Summary, saved.Undo.Summary)
		c.Undo = &undo
	}
	return c
}

// mentions reports whether a text has all facts that are strings, each as whole words.
func mentions(text string, facts []any) bool {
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
	omitsSomething := subsequence(text, old) || subsequence(old, text)
	if strings.Contains(old, secret.Masked) || !sameContent || omitsSomething {
		return text
	}
	return old
}

var numberedWord = lazy.Compile(`[\w.+~-]*\d(?:[\w.+~-]*\w)?`)

// wordsWithDigits returns the words that contain a digit, such as IDs, versions and sizes, in order.
func wordsWithDigits(text string) []string { return numberedWord.FindAllString(text, -1) }

func subsequence(part, whole string) bool {
	for i := 0; i < len(whole) && part != ""; i++ {
		if whole[i] == part[0] {
			part = part[1:]
		}
	}
	return part == ""
}
