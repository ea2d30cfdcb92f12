package engine

import (
	"slices"
	"strconv"

	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// Suppose that a task with for_each = ["web", "db"] changes "db", and the run stops before the follow-up task restarts that
// service. A note on the host tells the next run that the item with the key "1" has changed. If the user reorders the list
// meanwhile, that key means "web". So the note also stores a digest of the value "db", and the length of the list.
//
// This file computes these two. The items of a map need neither, because their keys do not depend on their order.

// listItem returns the value of a call's item, and the length of its list, or 0 if the length is unknown. The value is
// cty.NilVal if the call is not for an item of a list.
func (b *book) listItem(n *node, c *call) (value cty.Value, length int) {
	key, evaluatedItem := c.item, c.each
	if evaluatedItem == nil || !isIndex(key) {
		return cty.NilVal, 0
	}
	// The next run will look for the value among the declared items, so take it from there if possible.
	items, known := b.declaredItems(n, c.host)
	if !known {
		return evaluatedItem.Value, 0
	}
	i := slices.IndexFunc(items, func(item *Item) bool { return item.Key == key })
	if i < 0 || !isList(items) {
		return cty.NilVal, 0
	}
	return items[i].Value, len(items)
}

func isIndex(key string) bool {
	_, err := strconv.Atoi(key)
	return err == nil
}

// isList distinguishes a list from a map with numeric keys, such as the IDs of guests.
func isList(items []*Item) bool { return len(items) > 0 && items[0].Key == "0" }

// declaredItems evaluates a task's for_each from the site alone, without the results of other tasks. known is false if that
// is impossible.
func (b *book) declaredItems(n *node, host string) (items []*Item, known bool) {
	// With for_each = task.conf.items, the values are results, which differ between runs. Use the for_each of conf instead.
	for n != nil && n.task.ItemsOf != "" {
		n = b.byPath(n.task.ItemsOf)
	}
	if n == nil || n.task.Items == nil {
		return nil, false
	}
	return b.evaluateDeclaredItems(n, Scope{Host: b.host(host)})
}

// evaluateDeclaredItems evaluates for_each as the user wrote it, without the changes of earlier runs.
func (b *book) evaluateDeclaredItems(n *node, s Scope) (items []*Item, known bool) {
	declared := &node{task: b.taskAsDeclared(n)}
	items, unknown, problems := declared.evaluateItems(s)
	return items, unknown == nil && !problems.HasErrors()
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
