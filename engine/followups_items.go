package engine

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A run leaves a note on the host for each change whose follow-up task (handler) has yet to run. The note names a for_each
// item by its key. In a list, the key is the index: if the user edits [a, b] to [b], a note about item 1 must now apply to
// item 0. Notes therefore also have a digest of the item's value, with which renumberItems finds the item again. Note.By is
// empty in the note of a change, and names the follow-up in the note of its completion.

// renumberItems gives notes the present keys of their items. It also returns the changes whose items were removed.
func (b *book) renumberItems(notes []followup.Note) (current, removed []followup.Note) {
	moved := map[string]bool{} // by token; a token's changes are read before its completions
	for _, note := range notes {
		if note.Item == "" {
			current = append(current, note)
			continue
		}
		items, known := b.declaredItems(b.byPath(cmp.Or(note.By, note.Step)), note.Host)
		switch {
		case known:
			key := currentKey(note, items)
			if key == "" && note.By == "" {
				removed = append(removed, note)
			}
			moved[note.Token] = moved[note.Token] || key != note.Item
			note.Item = key
			note.Digest = ""
		case note.By != "" && moved[note.Token] && isIndex(note.Item): // the index may belong to another item now
			note.Item = ""
		}
		current = append(current, note)
	}
	return current, removed
}

// currentKey gives the key that the item of a note has now; "" if the item was removed.
func currentKey(note followup.Note, items []*Item) string {
	atKey := func(item *Item) bool { return item.Key == note.Item }
	same := lists.Filter(items, func(item *Item) bool { return note.Digest == "" || itemDigest(note.Token, item.Value) == note.Digest })
	switch {
	case slices.ContainsFunc(same, atKey):
		return note.Item
	case note.Digest != "" && len(same) > 0:
		return same[0].Key
	case len(items) == note.Length && slices.ContainsFunc(items, atKey): // the item was edited in place
		return note.Item
	}
	return ""
}

// itemDigest identifies the value of an item, without the secrets in it. It is "" if the value is not known.
func itemDigest(token string, value cty.Value) string {
	if value == cty.NilVal || value.IsMarked() || !value.IsWhollyKnown() {
		return ""
	}
	public, _ := cty.Transform(value, func(_ cty.Path, v cty.Value) (cty.Value, error) {
		if v.IsMarked() {
			return cty.NullVal(v.Type()), nil
		}
		return v, nil
	})
	return valueDigest([]any{token, ctyjson.SimpleJSONValue{Value: public}})
}

func isIndex(key string) bool {
	_, err := strconv.Atoi(key)
	return err == nil
}

// isList distinguishes a list from a map with numeric keys, such as the IDs of guests.
func isList(items []*Item) bool { return len(items) > 0 && items[0].Key == "0" }

// declaredItems gives the items of a task, or of the task over whose results it loops, if no result decides them.
func (b *book) declaredItems(n *node, host string) (items []*Item, known bool) {
	for n != nil && n.task.ItemsOf != "" {
		n = b.byPath(n.task.ItemsOf)
	}
	if n == nil || n.task.Items == nil {
		return nil, false
	}
	return b.evaluateDeclaredItems(n, Scope{Host: b.host(host)})
}

// evaluateDeclaredItems evaluates a for_each without adding earlier changes to the scope.
func (b *book) evaluateDeclaredItems(n *node, s Scope) (items []*Item, known bool) {
	declared := &node{task: cmp.Or(b.followUps.declared[n], n.task)}
	items, unknown, problems := declared.evaluateItems(s)
	return items, unknown == nil && !problems.HasErrors()
}

// listItem returns the value of a call's list item and the length of the list. Both are zero if the key alone
// identifies the item, as in a map.
func (b *book) listItem(n *node, c *call) (value cty.Value, length int) {
	if c.each == nil || !isIndex(c.item) {
		return cty.NilVal, 0
	}
	items, known := b.declaredItems(n, c.host)
	if !known {
		return c.each.Value, 0
	}
	if i := slices.IndexFunc(items, func(item *Item) bool { return item.Key == c.item }); i >= 0 && isList(items) {
		return items[i].Value, len(items)
	}
	return cty.NilVal, 0
}

// keyInResults returns the current key of a changed item whose list depends on task results. renumberItems cannot
// evaluate such a list.
func (b *book) keyInResults(source *node, change followup.Note, s Scope) string {
	if change.Digest == "" || source.task.Items == nil {
		return change.Item
	}
	items, _ := b.evaluateDeclaredItems(source, Scope{Host: cmp.Or(b.host(change.Host), s.Host), Facts: s.Facts, FactsOf: s.FactsOf, Results: s.Results})
	if !isList(items) {
		return change.Item
	}
	return cmp.Or(currentKey(change, items), change.Item)
}

// coversItem reports whether a completion is that of an item, which is nil without for_each. An object may be a task's
// result, which differs between runs, so only a simple value is compared.
func coversItem(note followup.Note, item *Item) bool {
	if item == nil {
		return note.Item == ""
	}
	if note.Digest != "" && item.Value.IsKnown() && item.Value.Type().IsPrimitiveType() {
		return note.Item == item.Key && note.Digest == itemDigest(note.Token, item.Value)
	}
	return note.Item == item.Key
}
