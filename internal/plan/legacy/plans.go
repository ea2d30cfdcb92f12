package legacy

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
)

// Before a saved plan is applied, pxrun plans again and compares digests of the two plans. If an earlier release has saved the
// plan, each change must be hashed as that release did it. This file does so for the plan's field facts_digest.
//
// The digest should not depend on wording. A change with the summary "migrate VM 100 to pve2" can therefore list "VM 100" and
// "pve2" in Change.Facts, which are hashed instead of the sentence. It can also list in Change.Prose the keys of Before and
// After whose values are only explanations, which are then left out.
//
// Since facts_digest was introduced, more changes have gained facts and prose. Modules declare these additions through
// AddedFacts and AddProse, which put them into Change.Facts with special types, so that FactsDigestInput can leave them out.

// addedFacts is the element of Change.Facts that AddedFacts makes.
type addedFacts []any

// AddedFacts returns the Change.Facts for a change that had none in earlier releases.
func AddedFacts(facts ...any) []any { return []any{append(addedFacts{}, facts...)} }

// addedProse is the element of Change.Facts that AddProse makes.
type addedProse struct {
	keys   []string
	Values []any `json:"values"`
}

// AddProse declares keys of Before and After as explanations, although earlier releases hashed their texts. New plans hash the
// given values instead. For example, a migration's key "takes" has an estimate, and the values are its size and speed.
func AddProse(c *module.Change, keys []string, values ...any) {
	c.Facts = append(c.Facts, addedProse{keys: keys, Values: values})
}

// ProseKeys returns all keys that are explanations today: Change.Prose and the keys of AddProse.
func ProseKeys(c module.Change) []string {
	keys := c.Prose
	for _, fact := range c.Facts {
		if added, ok := fact.(addedProse); ok {
			keys = slices.Concat(keys, added.keys)
		}
	}
	return keys
}

// FactsDigestInput returns what earlier releases hashed of a change for facts_digest.
func FactsDigestInput(c module.Change) map[string]any {
	facts := factsWithoutAdditions(c)
	hashed := map[string]any{
		"id": c.ID, "host": c.Host, "action": c.Action, "risk": c.Risk, "before": c.Before, "after": c.After,
		"predicted": c.Predicted != "", "repair": c.Repair, "final": c.Final != "", "imperative": c.Imperative,
		"group": c.Group, "hook": c.Hook, "facts": facts,
	}
	sentences := []string{c.Summary, c.Final}
	if c.Undo != nil {
		hashed["undo"] = c.Undo.Host
		sentences = append(sentences, c.Undo.Summary)
	}
	if facts == nil { // without facts, all the wording was hashed
		hashed["texts"] = sentences
		return hashed
	}
	blank := func(string, string) string { return "" }
	hashed["before"], hashed["after"] = mapProse(c.Before, c.Prose, blank), mapProse(c.After, c.Prose, blank)
	return hashed
}

// factsWithoutAdditions returns Change.Facts as earlier releases had it.
func factsWithoutAdditions(c module.Change) []any {
	if !hadFacts(c) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.Facts), hasType[addedProse])
}

// hadFacts reports whether a change already had facts in earlier releases.
func hadFacts(c module.Change) bool {
	return c.Facts != nil && !slices.ContainsFunc(c.Facts, hasType[addedFacts])
}

func hasType[T any](fact any) bool {
	_, ok := fact.(T)
	return ok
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
