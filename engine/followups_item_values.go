package engine

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// The notes that keep follow-up tasks (handlers) pending across runs must identify a for_each item even after its list was
// reordered. This file finds the item's value, and makes the digest of it that a note stores.

// listItem returns the value of a call's list item and the length of the list. Both are zero if the key alone
// identifies the item, as in a map.
func (b *book) listItem(n *node, c *call) (value cty.Value, length int) {
	if c.each == nil || !isIndex(c.item) { // each is the item, and item its key.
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

// itemDigest identifies the value of an item, without its secrets, which cty calls marked values. The note's random token
// serves as a salt. The digest is "" if the value is unknown or wholly secret.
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

// declaredItems evaluates a task's for_each without any results; known is false if that is impossible. For a task that loops
// over the results of another task (ItemsOf), it returns that task's items, because results differ between runs.
func (b *book) declaredItems(n *node, host string) (items []*Item, known bool) {
	for n != nil && n.task.ItemsOf != "" {
		n = b.byPath(n.task.ItemsOf)
	}
	if n == nil || n.task.Items == nil {
		return nil, false
	}
	return b.evaluateDeclaredItems(n, Scope{Host: b.host(host)})
}

// evaluateDeclaredItems evaluates for_each as the site declares it. The engine wraps the expressions of a follow-up so that
// they see the changes of earlier runs, and followUps.declared has the unwrapped task.
func (b *book) evaluateDeclaredItems(n *node, s Scope) (items []*Item, known bool) {
	declared := &node{task: cmp.Or(b.followUps.declared[n], n.task)}
	items, unknown, problems := declared.evaluateItems(s)
	return items, unknown == nil && !problems.HasErrors()
}
