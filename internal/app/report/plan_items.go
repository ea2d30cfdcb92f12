package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// foldFrom is how many alike items of a for_each make a plan without -v show only what tells them apart.
const foldFrom = 4

// taskBody lists the changes of a task. Of items that create alike things, the first is shown whole, and each other in one row.
func (v *planView) taskBody(t engine.TaskPlan) {
	alike := map[string][]engine.HostPlan{}
	kinds := make([]string, len(t.Hosts))
	for i, h := range t.Hosts {
		if !v.Whole {
			kinds[i] = likeness(h)
			alike[kinds[i]] = append(alike[kinds[i]], h)
		}
	}
	var whole engine.TaskPlan
	for i, h := range t.Hosts {
		same := alike[kinds[i]]
		switch {
		case kinds[i] == "" || len(same) < foldFrom:
			whole.Hosts = append(whole.Hosts, h)
		case h.Item == same[0].Item:
			whole.Hosts = append(whole.Hosts, h)
			v.changes(taskChanges(whole))
			v.likeFirst(same)
			whole.Hosts = nil
		}
	}
	v.changes(taskChanges(whole))
}

// likeness is equal for items that create something with the same fields, and then do the same harmless things. It is ""
// for an item that must be shown whole.
func likeness(h engine.HostPlan) string {
	if h.Item == "" || len(h.Changes) == 0 || h.Changes[0].Action != module.Create {
		return ""
	}
	key, shown := h.Host+"\x00"+h.Condition, 0
	for i, c := range h.Changes {
		fields, ok := plainFields(c)
		if !ok || c.Risk != module.RiskNone || c.Final != "" || c.Undo != nil || c.Imperative || c.Action == module.Delete {
			return ""
		}
		key += fmt.Sprint("\x00", c.Action, c.Predicted, compact(c.Before), slices.Sorted(maps.Keys(fields)))
		if shown += len(fields); i > 0 { // a row has only the text of the first change
			key += stepText(c, h.Changes[0], h.Item)
		}
	}
	if shown == 0 {
		return "" // it takes one row anyway
	}
	return key
}

// stepText is the text of a change without its item, and without the words of the creation, which name what it is about.
func stepText(c, creation module.Change, item string) string {
	words := func(c module.Change) []string {
		return strings.FieldsFunc(eachFor(eachFor(c.Text(), c.Host), item), func(r rune) bool { return r == ' ' || r == ',' })
	}
	return strings.Join(lists.Without(words(c), words(creation)...), " ")
}

// plainFields are the values after a change. ok is false unless they are an object whose values fit into a line.
func plainFields(c module.Change) (fields map[string]any, ok bool) {
	after := jsonValue(c.After)
	fields, ok = after.(map[string]any)
	for _, value := range fields {
		if _, _, lines := texts(nil, value); lines {
			return nil, false
		}
	}
	return fields, ok || after == nil
}

// differences are the values of an item's changes that are not those of the first item.
func differences(first, h engine.HostPlan) (words []string) {
	for i, c := range h.Changes {
		like, _ := plainFields(first.Changes[i])
		fields, _ := plainFields(c)
		for _, key := range slices.Sorted(maps.Keys(fields)) {
			if value := show(fields[key]); value != show(like[key]) {
				words = append(words, key+":"+hard+value)
			}
		}
	}
	return words
}

// likeFirst writes the items after the first, with the values in which they differ from it.
func (v *planView) likeFirst(items []engine.HostPlan) {
	same := "steps"
	if items[0].Condition != "" {
		same = "steps and condition"
	}
	v.hanging("    ", dim, fmt.Sprintf("%d more like %s, each with the same %s; -v shows them in full:", len(items)-1, items[0].Item, same))
	width := 0
	for _, h := range items {
		width = max(width, len(h.Changes[0].Host))
	}
	for _, h := range items[1:] {
		c := h.Changes[0]
		words := append([]string{c.Text()}, differences(items[0], h)...)
		v.hanging(fmt.Sprintf("    %s %s  ", v.paint(good, "+"), pad(c.Host, width)), plain, strings.Join(words, "; "))
	}
}
