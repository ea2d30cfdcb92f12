package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// Suppose that a task writes the files [a, b] with for_each, and a follow-up task restarts a service for each changed file. A run
// changes b, leaves the note "item 1 has changed" on the host, and fails before the restart. The user then edits the list to [b].
// The next run must apply the note to item 0. This file finds the item of such a note again.
//
// For that purpose, a note about a list item has the Digest of the item's value and the Length of the list. There are notes of
// changes, and notes of completions, which say that a follow-up has run. A completion has the same Token as its change.

// noItemKey is the Item of a note that applies to no item, because the task has no for_each or the item is gone.
const noItemKey = ""

// hasReliableItemKey reports whether the key alone identifies a note's item: it is the key of a map, or is already renumbered.
func hasReliableItemKey(note followup.Note) bool { return note.Digest == "" }

// renumberItems returns all notes, with the present keys of their items. removed additionally lists the changes whose items are
// gone. In notes, a change must come before its completions.
func (b *book) renumberItems(notes []followup.Note) (current, removed []followup.Note) {
	renumberedTokens := map[string]bool{}
	for _, note := range notes {
		if note.Item == noItemKey {
			current = append(current, note)
			continue
		}
		task := b.byPath(cmp.Or(note.FollowUp, note.Step)) // the follow-up of a completion, or else the task that made the change
		items, known := b.declaredItems(task, note.Host)
		if !known {
			current = append(current, withoutOutdatedIndex(note, renumberedTokens))
			continue
		}
		key := currentKey(note, items)
		if key == noItemKey && isChangeNote(note) {
			removed = append(removed, note)
		}
		if key != note.Item {
			renumberedTokens[note.Token] = true
		}
		note.Item = key
		note.Digest = "" // The key is now reliable.
		current = append(current, note)
	}
	return current, removed
}

// withoutOutdatedIndex handles a note whose list cannot be evaluated yet, because it depends on task results. If the items of a
// change have moved, those of its follow-up have probably moved too. "Item 0 is complete" must then not apply to the new item 0.
func withoutOutdatedIndex(note followup.Note, renumberedTokens map[string]bool) followup.Note {
	isCompletion := !isChangeNote(note)
	if isCompletion && renumberedTokens[note.Token] && isIndex(note.Item) {
		note.Item = noItemKey
	}
	return note
}

// currentKey returns the key that the item of a note has now, or noItemKey.
func currentKey(note followup.Note, items []*Item) string {
	hasOldKey := func(item *Item) bool { return item.Key == note.Item }
	oldKeyExists := slices.ContainsFunc(items, hasOldKey)
	if hasReliableItemKey(note) {
		if oldKeyExists {
			return note.Item
		}
		return noItemKey
	}
	sameValue := lists.Filter(items, func(item *Item) bool { return itemDigest(note.Token, item.Value) == note.Digest })
	switch {
	case slices.ContainsFunc(sameValue, hasOldKey): // The item is where it was.
		return note.Item
	case len(sameValue) > 0: // The item has moved.
		return sameValue[0].Key
	case oldKeyExists && len(items) == note.Length: // The item was probably edited in place.
		return note.Item
	}
	return noItemKey
}

// keyInResults finds the current key of a changed item later than renumberItems, once the results that its list depends on are
// known. source is the task that made the change. s is the scope of its follow-up, and has those results.
func (b *book) keyInResults(source *node, change followup.Note, s Scope) string {
	if hasReliableItemKey(change) || source.task.Items == nil {
		return change.Item
	}
	sourceScope := Scope{Host: cmp.Or(b.host(change.Host), s.Host), Facts: s.Facts, FactsOf: s.FactsOf, Results: s.Results}
	items, _ := b.evaluateDeclaredItems(source, sourceScope)
	if !isList(items) {
		return change.Item
	}
	return cmp.Or(currentKey(change, items), change.Item)
}

// coversItem reports whether a completion is about the given item, which is nil for a task without for_each.
func coversItem(note followup.Note, item *Item) bool {
	if item == nil {
		return note.Item == noItemKey
	}
	// Only strings, numbers and booleans are compared. Other values may contain a task's result, which differs between runs.
	if !hasReliableItemKey(note) && item.Value.IsKnown() && item.Value.Type().IsPrimitiveType() {
		return note.Item == item.Key && note.Digest == itemDigest(note.Token, item.Value)
	}
	return note.Item == item.Key
}
