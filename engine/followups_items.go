package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A run leaves a note on the host for each change whose follow-up task (handler) has yet to run, and a completion note for
// each follow-up that has run. A token links them. A note names a for_each item by its key. In a list, the key is the index:
// if the user edits [a, b] to [b], a note about item 1 must now apply to item 0. A note about a list item therefore also has
// the Digest of the item's value and the Length of the list. This file finds the item again.
//
// A note without a Digest has a reliable key: that of a map, or an index that has already been renumbered.

// noItemKey is the Item of a note that applies to no item, because the task has no for_each or the item is gone.
const noItemKey = ""

// renumberItems returns all notes, with the present keys of their items. removed additionally lists the changes whose items are
// gone.
func (b *book) renumberItems(notes []followup.Note) (current, removed []followup.Note) {
	moved := map[string]bool{} // The tokens with a renumbered item. A token's changes come before its completions.
	for _, note := range notes {
		if note.Item == noItemKey {
			current = append(current, note)
			continue
		}
		task := b.byPath(cmp.Or(note.FollowUp, note.Step)) // the follow-up of a completion, or else the task that made the change
		if items, known := b.declaredItems(task, note.Host); known {
			key := currentKey(note, items)
			if key == noItemKey && isChangeNote(note) {
				removed = append(removed, note)
			}
			moved[note.Token] = moved[note.Token] || key != note.Item
			note.Item = key
			note.Digest = "" // The key is now reliable.
		} else if !isChangeNote(note) && moved[note.Token] && isIndex(note.Item) {
			// The follow-up's list is not known yet, as with for_each = task.conf.items. It has probably moved along with conf's
			// list, so "item 0 is complete" must not be applied to the new item 0.
			note.Item = noItemKey
		}
		current = append(current, note)
	}
	return current, removed
}

// currentKey returns the key that the item of a note has now, or noItemKey. It prefers, in this order: the same value at the
// old key, the same value elsewhere, and an edited value at the old key of a list whose length is unchanged.
func currentKey(note followup.Note, items []*Item) string {
	hasOldKey := func(item *Item) bool { return item.Key == note.Item }
	oldKeyExists := slices.ContainsFunc(items, hasOldKey)
	if note.Digest == "" { // The key alone identifies the item, as in a map.
		if oldKeyExists {
			return note.Item
		}
		return noItemKey
	}
	sameValue := lists.Filter(items, func(item *Item) bool { return itemDigest(note.Token, item.Value) == note.Digest })
	switch {
	case slices.ContainsFunc(sameValue, hasOldKey):
		return note.Item
	case len(sameValue) > 0:
		return sameValue[0].Key
	case oldKeyExists && len(items) == note.Length:
		return note.Item
	}
	return noItemKey
}

// keyInResults returns the current key of a changed item whose list depends on task results. renumberItems cannot
// evaluate such a list, and leaves the Digest in place. source made the change, and s is the scope of its follow-up.
func (b *book) keyInResults(source *node, change followup.Note, s Scope) string {
	if change.Digest == "" || source.task.Items == nil {
		return change.Item
	}
	sourceScope := Scope{Host: cmp.Or(b.host(change.Host), s.Host), Facts: s.Facts, FactsOf: s.FactsOf, Results: s.Results}
	items, _ := b.evaluateDeclaredItems(source, sourceScope)
	if !isList(items) {
		return change.Item
	}
	return cmp.Or(currentKey(change, items), change.Item)
}

// coversItem reports whether a completion note says that the follow-up has run for the item, which is nil without for_each. The
// keys must match. So must the values, if they are strings, numbers or booleans. Other values may contain a task's result,
// which differs between runs.
func coversItem(note followup.Note, item *Item) bool {
	if item == nil {
		return note.Item == noItemKey
	}
	if note.Digest != "" && item.Value.IsKnown() && item.Value.Type().IsPrimitiveType() {
		return note.Item == item.Key && note.Digest == itemDigest(note.Token, item.Value)
	}
	return note.Item == item.Key
}
