package engine

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// Suppose that a task writes the files [a, b] with for_each, and a follow-up task restarts a service for each changed file. A run
// changes b, leaves the note "item 1 has changed" on the host, and fails before the restart. The user then edits the list to [b].
// The next run must apply the note to item 0. This file finds the item of such a note again.
//
// A note about a list item therefore has the Digest of the item's value and the Length of the list. The keys of a map do not
// depend on their order, and need neither. If a runbook is called for each item, the index is in the task's path, as in
// site/app[1]/conf, and a digest of the task's arguments finds the new path. Completions follow their change by its Token.
//
// In a loop over a command's output (Task.LoopItem), item 0 may now be another disk, which must not be formatted in place of the
// first. A follow-up that is pending for another item is refused, and a completion for another item does not count.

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

// callIndex matches the index in the path of a runbook that is called for each item of a list, as in site/app[1]/conf.
var callIndex = lazy.Compile(`\[\d+\]/`)

// renumberRunbookCalls gives notes the present paths of their tasks.
func (b *book) renumberRunbookCalls(notes []followup.Note) []followup.Note {
	moves := map[string]*strings.Replacer{} // by token
	for _, note := range notes {
		if hasDigest := note.Arguments != ""; !hasDigest {
			continue
		}
		if path := b.movedTask(note); path != "" {
			moves[note.Token] = strings.NewReplacer(indexedCallPath(note.Step), indexedCallPath(path))
		}
	}
	return lists.Map(notes, func(note followup.Note) followup.Note {
		if move := moves[note.Token]; move != nil { // These three fields hold the paths of tasks.
			note.Step = move.Replace(note.Step)
			note.FollowUp = move.Replace(note.FollowUp)
			note.FinishedTask = move.Replace(note.FinishedTask)
		}
		return note
	})
}

// indexedCallPath returns site/app[1] for site/app[1]/conf.
func indexedCallPath(taskPath string) string { return taskPath[:strings.LastIndex(taskPath, "]/")+1] }

// movedTask returns the new path of the task that made a change: the first that differs only in its index, and has the noted
// arguments. It returns "" if there is none, or if the task at the old path still has those arguments.
func (b *book) movedTask(change followup.Note) (path string) {
	withoutIndex := func(path string) string { return callIndex.ReplaceAllString(path, "[]/") }
	for _, n := range b.nodes {
		if withoutIndex(n.task.Path) != withoutIndex(change.Step) || b.digestOfIndexedTask(n, change) != change.Arguments {
			continue
		}
		if n.task.Path == change.Step {
			return ""
		}
		path = cmp.Or(path, n.task.Path)
	}
	return path
}

// digestOfIndexedTask returns the digest of a task's arguments for the host of a change. It is "" for a sensitive task, and for
// one whose path has no index.
func (b *book) digestOfIndexedTask(n *node, change followup.Note) string {
	t := b.taskAsDeclared(n)
	if t.Values == nil || t.Sensitive || !callIndex.MatchString(t.Path) {
		return ""
	}
	s := Scope{Host: b.host(change.Host)}
	// If the task has its own for_each, use the first item, unless the items come from another task's results (ItemsOf).
	if items, _ := b.declaredItems(n, change.Host); len(items) > 0 && t.ItemsOf == "" {
		s.Item = items[0]
	}
	// Arguments that depend on results count as null. The marks flag secrets, and are restored so that the digest omits those.
	values, marks := t.Values(s).UnmarkDeepWithPaths()
	return itemDigest(change.Token, cty.UnknownAsNull(values).MarkWithPaths(marks))
}

// refuseIfPendingForOtherItem refuses a follow-up whose pending change was made for another item.
func (b *book) refuseIfPendingForOtherItem(followUp *node, s Scope) diag.List {
	if followUp.task.LoopItem == nil {
		return nil
	}
	for _, change := range b.dueFollowUps().changesToFollowUp(followUp, s.Host.Name, s.Item) {
		taskThatChanged := b.byPath(change.Step)
		if b.isNoteOfOtherItem(change, taskThatChanged, s) {
			const format = "Task %q is pending since run %s, but the items of its loop have changed. " +
				"Run `pxrun resume %[2]s`. Alternatively, do the task's work manually, then remove %s.* from /var/lib/pxrun/owed " +
				"or ~/.local/state/pxrun/owed on %s."
			detail := fmt.Sprintf(format, followUp.task.Name, change.Run, change.Token, change.Machine)
			return diag.Error("Follow-up of another item", detail, followUp.task.Range)
		}
	}
	return nil
}

// lacksCompletionForLoopItem reports whether a follow-up in a loop has no completion for its present item.
func (b *book) lacksCompletionForLoopItem(followUp *node, s Scope) bool {
	if followUp.task.LoopItem == nil {
		return false
	}
	onThisHost := followUpOn{node: followUp, host: followUp.hostKey(s.Host.Name)}
	for _, note := range b.dueFollowUps().completions[onThisHost] {
		// The list also has notes that the task as a whole has finished. Only the notes about single items count here.
		if isItemCompletion(note) && !b.isNoteOfOtherItem(note, followUp, s) {
			return false
		}
	}
	return true
}

// isNoteOfOtherItem reports whether the task that wrote a note is known to have a different item now.
func (b *book) isNoteOfOtherItem(note followup.Note, writer *node, s Scope) bool {
	evaluateItem := b.taskAsDeclared(writer).LoopItem
	if note.LoopItem == "" || evaluateItem == nil || !hostsOverlap(note.Host, s.Host.Name) {
		return false // There is no item to compare, or the note is about another host.
	}
	withEarlierChanges := b.followUpScope(writer, s)
	salt := note.Token
	presentDigest := itemDigest(salt, evaluateItem(withEarlierChanges))
	isKnown := presentDigest != ""
	return isKnown && presentDigest != note.LoopItem
}
