package legacy

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
)

// Before a saved plan is applied, pxrun plans again and compares digests of the two plans. There are three generations:
//  1. The oldest digest covers the sentences that describe a change, so rewording one would make the plan stale.
//  2. facts_digest covers Change.Facts, the values behind the sentences, for the changes that had Facts at that time. It
//     omits Change.Prose, the keys of Before and After that only explain.
//  3. Today, more changes have facts and prose. Modules declare these additions with AddedFacts and AddProse.
//
// This file presents a change of today as generation 2 would have hashed it, which means without the additions.

// addedFacts and addedProse mark the elements of Change.Facts that earlier releases did not have.
type addedFacts []any

// AddedFacts returns the Facts of a change that had none in earlier releases, whose plans compare its texts instead.
func AddedFacts(facts ...any) []any { return []any{append(addedFacts{}, facts...)} }

type addedProse struct {
	keys   []string
	Values []any `json:"values"`
}

// AddProse declares that the given keys of Before and After are explanations of values, which new plans compare instead.
// For example, a migration's "takes" explains its size and speed. Unlike with Change.Prose, generation 2 still sees the text.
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

// hadFacts reports whether generation 2 declared the facts of a change.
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
		facts["undo"] = c.Undo.Host
		texts = append(texts, c.Undo.Summary)
	}
	// Generation 2 compared the sentences of a change without facts. With facts, it ignored the keys in Prose.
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
