package engine

import (
	"cmp"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A runbook can be called once for each item of a list, and the paths of its tasks then contain the item's index. If the
// user reorders the list, the notes in which earlier runs recorded pending follow-up tasks (handlers) point to the wrong
// tasks. This file finds the right tasks again, by a digest of their arguments.

// callIndex matches the index in the path of a runbook that is called for each item of a list, as in site/app[1]/conf.
var callIndex = lazy.Compile(`\[\d+\]/`)

// renumberCalls gives notes the present paths of their tasks.
func (b *book) renumberCalls(notes []followup.Note) []followup.Note {
	callOf := func(path string) string { return path[:strings.LastIndex(path, "]/")+1] }
	moves := map[string]*strings.Replacer{} // by token
	for _, note := range notes {
		if note.Arguments == "" {
			continue
		}
		if path := b.movedTask(note); path != "" {
			moves[note.Token] = strings.NewReplacer(callOf(note.Step), callOf(path))
		}
	}
	return lists.Map(notes, func(note followup.Note) followup.Note {
		if move := moves[note.Token]; move != nil {
			note.Step = move.Replace(note.Step)
			note.By = move.Replace(note.By)
			note.Finished = move.Replace(note.Finished)
		}
		return note
	})
}

// movedTask is the path that the task of a change has now, if its call has another index; otherwise "".
func (b *book) movedTask(change followup.Note) (path string) {
	withoutIndex := func(path string) string { return callIndex.ReplaceAllString(path, "[]/") }
	for _, n := range b.nodes {
		if withoutIndex(n.task.Path) != withoutIndex(change.Step) || b.argumentsInCall(n, change) != change.Arguments {
			continue
		}
		if n.task.Path == change.Step {
			return ""
		}
		path = cmp.Or(path, n.task.Path)
	}
	return path
}

// argumentsInCall identifies a task of such a runbook by its arguments for the host of a change. It is "" for other tasks.
func (b *book) argumentsInCall(n *node, change followup.Note) string {
	t := cmp.Or(b.followUps.declared[n], n.task)
	if t.Values == nil || t.Sensitive || !callIndex.MatchString(t.Path) {
		return ""
	}
	s := Scope{Host: b.host(change.Host)}
	if items, _ := b.declaredItems(n, change.Host); len(items) > 0 && t.ItemsOf == "" {
		s.Item = items[0]
	}
	values, marks := t.Values(s).UnmarkDeepWithPaths()
	return itemDigest(change.Token, cty.UnknownAsNull(values).MarkWithPaths(marks))
}
