package engine

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
)

// A runbook can be called once for each item of a list, and the paths of its tasks then contain the item's index. Runs leave
// notes with those paths on the hosts, to keep follow-up tasks (handlers) pending. If the user edits the list [a, b] to [b],
// a note about site/app[1]/conf must now apply to site/app[0]/conf.
//
// The note of a change therefore has a digest of its task's arguments. This file finds the task that has this digest now, and
// corrects the index in that note and in its follow-ups' notes, which have the same Token. A "call" is the call of a runbook.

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
