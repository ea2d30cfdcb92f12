package legacy

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
)

type addedFacts []any

// AddedFacts returns the Facts of a change that had none in earlier releases, whose plans compare its texts instead.
func AddedFacts(facts ...any) []any { return []any{append(addedFacts{}, facts...)} }

type addedProse struct {
	keys   []string
	Values []any `json:"values"`
}

// AddProse declares that the given keys of Before and After are explanations of values, which new plans compare instead.
// It takes the place of Change.Prose where the plans of earlier releases compare the explanations.
func AddProse(c *module.Change, keys []string, values ...any) {
	c.Facts = append(c.Facts, addedProse{keys: keys, Values: values})
}

// ProseKeys returns Change.Prose and the keys of AddProse.
func ProseKeys(c module.Change) []string {
	keys := c.Prose
	for _, fact := range c.Facts {
		if added, ok := fact.(addedProse); ok {
			keys = slices.Concat(keys, added.keys)
		}
	}
	return keys
}

// hadFacts reports whether earlier releases declared the facts of a change.
func hadFacts(c module.Change) bool {
	return c.Facts != nil && !slices.ContainsFunc(c.Facts, func(fact any) bool {
		_, added := fact.(addedFacts)
		return added
	})
}

// Facts returns what the facts_digest of a saved plan covers of a change.
func Facts(c module.Change) map[string]any {
	if !hadFacts(c) {
		c.Facts = nil
	}
	c.Facts = slices.DeleteFunc(slices.Clone(c.Facts), func(fact any) bool {
		_, added := fact.(addedProse)
		return added
	})
	facts := map[string]any{
		"id": c.ID, "host": c.Host, "action": c.Action, "risk": c.Risk, "before": c.Before, "after": c.After,
		"predicted": c.Predicted != "", "repair": c.Repair, "final": c.Final != "", "imperative": c.Imperative,
		"group": c.Group, "hook": c.Hook, "facts": c.Facts,
	}
	texts := []string{c.Summary, c.Final}
	if c.Undo != nil {
		facts["undo"], texts = c.Undo.Host, append(texts, c.Undo.Summary)
	}
	if c.Facts == nil {
		facts["texts"] = texts
	} else {
		blank := func(string, string) string { return "" }
		facts["before"], facts["after"] = mapProse(c.Before, c.Prose, blank), mapProse(c.After, c.Prose, blank)
	}
	return facts
}

// mapProse copies Before or After, with other texts for the given keys.
func mapProse(values any, keys []string, replace func(key, text string) string) any {
	fields, ok := values.(map[string]any)
	if !ok || len(keys) == 0 {
		return values
	}
	fields = maps.Clone(fields)
	for _, key := range keys {
		if text, ok := fields[key].(string); ok {
			fields[key] = replace(key, text)
		}
	}
	return fields
}

// WithReleasedPhrases copies texts from the matching change of a saved plan to c, where they differ only in known
// phrases.
func WithReleasedPhrases(c, saved module.Change) module.Change {
	return mergeTexts(c, saved, func(text, old string) string {
		if isTranslation(text, old) {
			return old
		}
		return text
	})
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

// WithSavedWording copies texts from the matching change of a saved plan to c, where they differ only in wording. This
// is needed for a saved plan without a facts digest, whose digest covers the old texts.
func WithSavedWording(c, saved module.Change) module.Change {
	if !hadFacts(c) || !mentions(saved.Summary+"\n"+saved.Final, c.Facts) {
		return c
	}
	c = mergeTexts(c, saved, oldWording)
	from := func(values any) func(key, text string) string {
		return func(key, text string) string {
			fields, _ := values.(map[string]any)
			old, _ := fields[key].(string)
			return oldWording(text, old)
		}
	}
	c.Before, c.After = mapProse(c.Before, c.Prose, from(saved.Before)), mapProse(c.After, c.Prose, from(saved.After))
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
	if strings.Contains(old, secret.Masked) || clauses(text) != clauses(old) || !slices.Equal(wordsWithDigits(text), wordsWithDigits(old)) ||
		subsequence(text, old) || subsequence(old, text) {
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
