package engine

import (
	"slices"
	"sync"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A follow-up task (a handler in Ansible) runs only if another task has changed something, such as a restart after a new
// config file. If a run stops between the two, the next run finds the file correct, and would never restart the service. A
// run therefore writes a note on the host before such a change, and a completion note after the follow-up (ADR 80). A random
// token links the notes of one task and process.
//
// linkFollowUps wraps the expressions of each follow-up (a node of the book, the flattened runbook), so that they see a
// noted change as if this run had made it. followups_notes.go reads and writes the notes, and followups_due.go decides which
// tasks run.

// pendingFollowUps holds the follow-up tasks of a runbook, and the notes that this process has read or written.
type pendingFollowUps struct {
	// followers maps a task's path to the tasks that depend on its change. A task with an after hook follows itself.
	followers map[string][]*node
	// declared has each follow-up as the site declares it, with expressions that see no earlier change.
	declared map[*node]*Task

	mu sync.Mutex
	// earlier are the changes that other processes have recorded, and own are the changes of this process.
	earlier, own []followup.Note
	completions  []followup.Note // of other processes
	// completed has the completions of all processes, and completedNow those of this one.
	completed, completedNow map[completion]bool
	sequence                int                          // the highest in completions
	tokens                  map[string]string            // this process's, by the path of their task
	tokensByHost            map[string][]string          // the tokens of which a host has a file
	limitAllows             func(host string) bool       // set when notes are read
	outputsOfRun            func(run, key string) []byte // set when notes are read; may be nil
	due                     *dueFollowUps                // nil until it is needed, and after more notes have been read
}

// completion records that the follow-up task with the path by has handled a token's changes for one host and item.
type completion struct{ token, by, host, item string }

func completionOf(n followup.Note) completion { return completion{n.Token, n.By, n.Host, n.Item} }

// linkFollowUps finds the tasks that depend on another task's change. If an earlier run made that change and then
// stopped, they still run.
func (b *book) linkFollowUps() {
	b.followUps = &pendingFollowUps{
		followers: map[string][]*node{}, declared: map[*node]*Task{}, tokens: map[string]string{}, tokensByHost: map[string][]string{},
		completed: map[completion]bool{}, completedNow: map[completion]bool{},
	}
	for _, n := range b.nodes {
		for _, path := range n.followedPaths() {
			b.followUps.followers[path] = append(b.followUps.followers[path], n)
		}
		if len(n.task.Follows) > 0 {
			b.followUps.declared[n] = n.task
			n.plainWhen = n.task.When
			n.task = b.asFollowUp(n)
		}
	}
}

// asFollowUp returns a copy of a task in which every expression sees the changes of earlier runs.
func (b *book) asFollowUp(n *node) *Task {
	declared := n.task
	t := *declared
	t.Hosts = withFollowUpScope(b, n, t.Hosts)
	t.Items = withFollowUpScope(b, n, t.Items)
	t.Args = withFollowUpScope(b, n, t.Args)
	t.When = func(s Scope) (bool, *Unknown, diag.List) { return b.shouldRunFollowUp(n, s) }
	if t.Values != nil {
		t.Values = func(s Scope) cty.Value { return declared.Values(b.followUpScope(n, s)) }
	}
	if t.LoopItem != nil {
		t.LoopItem = func(s Scope) cty.Value { return declared.LoopItem(b.followUpScope(n, s)) }
	}
	if t.KnownArgs != nil {
		t.KnownArgs = func(s Scope) any { return declared.KnownArgs(b.followUpScope(n, s)) }
	}
	linkHook := func(h *Hook) *Hook {
		if h == nil {
			return nil
		}
		linked := *h
		linked.Args = withFollowUpScope(b, n, h.Args)
		return &linked
	}
	t.Before = linkHook(t.Before)
	t.After = linkHook(t.After)
	t.Checks = lists.Map(t.Checks, linkHook)
	return &t
}

// shouldRunFollowUp is the condition of a follow-up. It must hold with the changes that all tasks of the host see, and
// also without those for which this task is complete.
func (b *book) shouldRunFollowUp(n *node, s Scope) (bool, *Unknown, diag.List) {
	due := b.dueFollowUps()
	if s.Host == nil || len(due.changesFor(n, "")) == 0 {
		return b.followUps.declared[n].evaluateWhen(s)
	}
	if problems := b.checkLoopItem(n, s); problems != nil {
		return false, nil, problems
	}
	holds, unknown, problems := b.followUpApplies(n, b.withChangesAndOutputs(s, due.changesToFollowUp(n, s.Host.Name, s.Item)))
	if !holds && !b.hasNewLoopItem(n, s) {
		return false, unknown, b.explainLostOutput(n, s, problems)
	}
	return b.followUpApplies(n, b.followUpScope(n, s))
}

// followUpApplies reports whether the hosts, the items and the condition of a follow-up all include the scope's host and item.
func (b *book) followUpApplies(n *node, s Scope) (bool, *Unknown, diag.List) {
	t := b.followUps.declared[n]
	if t.Hosts != nil && n.hostKey(s.Host.Name) != "" {
		hosts, unknown, problems := t.Hosts(Scope{Results: s.Results})
		isRestricted := hosts != nil && unknown == nil && !problems.HasErrors() // nil means all hosts
		if isRestricted && !slices.Contains(hosts, s.Host.Name) {
			return false, nil, nil
		}
	}
	if s.Item != nil {
		items, unknown, problems := t.Items(s)
		if i := slices.IndexFunc(items, func(item Item) bool { return item.Key == s.Item.Key }); i >= 0 {
			s.Item = &items[i]
		} else if unknown == nil && !problems.HasErrors() {
			return false, nil, nil
		}
	}
	return t.evaluateWhen(s)
}

func (t *Task) evaluateWhen(s Scope) (bool, *Unknown, diag.List) {
	if t.When == nil {
		return true, nil, nil
	}
	return t.When(s)
}

// rollingHosts gives the hosts of a rolling block, including those on which one of its follow-ups is due.
func (b *book) rollingHosts(block *Rolling, s Scope) ([]string, *Unknown, diag.List) {
	due := b.dueFollowUps()
	for _, n := range b.nodes {
		if n.block == block {
			s = b.withChanges(s, due.changesForHostSelection(n))
		}
	}
	return block.Over(s)
}

// followedPaths are the paths of the tasks that a task follows up.
func (n *node) followedPaths() []string {
	if n.task.After != nil {
		return append(slices.Clip(n.task.Follows), n.task.Path)
	}
	return n.task.Follows
}

// hostKey returns the host name under which a task's notes and outputs are stored. It is "" for a cluster-wide or
// run_once task, which may run on a different host next time.
func (n *node) hostKey(subject string) string {
	if n.whole() || n.once() {
		return ""
	}
	return subject
}

// pendingChanges returns the changes of earlier runs that a task has yet to follow up for a host and item. If host is
// "", as when the task's hosts are evaluated, each change is checked for the host on which it was made.
func (b *book) pendingChanges(n *node, host, item string) []followup.Note {
	followUps := b.followUps
	followUps.mu.Lock()
	defer followUps.mu.Unlock()
	var pending []followup.Note
	for _, change := range followUps.earlier {
		source := b.byPath(change.Step)
		if source == nil || !slices.Contains(n.followedPaths(), change.Step) {
			continue
		}
		subject := host
		if host == "" {
			subject = change.Host
		}
		perHost := source == n || (n.block != nil && source.block == n.block)
		switch {
		case perHost && change.Host != "" && change.Host != subject: // The change belongs to another host.
		case source == n && change.Item != item: // An after hook follows only its own item.
		case n.isBuiltInAfter(source):
			pending = append(pending, change)
		case !followUps.completed[completion{change.Token, n.task.Path, n.hostKey(subject), item}]:
			pending = append(pending, change)
		}
	}
	return pending
}
