package engine

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
)

// pendingFollowUps tracks the changes whose follow-up tasks (handlers) may not have run yet (ADR 80). A run writes a
// note on the host before such a change, and a completion note after the follow-up. A random token links the notes of
// one task and process. This file makes the pending changes visible to expressions. followups_due.go decides which
// tasks run, and followups_notes.go reads and writes the notes.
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
		if hosts != nil && unknown == nil && !problems.HasErrors() && !slices.Contains(hosts, s.Host.Name) { // nil is all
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
	d := b.followUps
	d.mu.Lock()
	defer d.mu.Unlock()
	var open []followup.Note
	for _, change := range d.earlier {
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
		case perHost && change.Host != "" && change.Host != subject, source == n && change.Item != item:
		case n.isBuiltInAfter(source):
			open = append(open, change)
		case !d.completed[completion{change.Token, n.task.Path, n.hostKey(subject), item}]:
			open = append(open, change)
		}
	}
	return open
}

// withFollowUpScope wraps an expression of a follow-up, so that it is evaluated in followUpScope.
func withFollowUpScope[T any](b *book, n *node, evaluate func(Scope) (T, *Unknown, diag.List)) func(Scope) (T, *Unknown, diag.List) {
	if evaluate == nil {
		return nil
	}
	return func(s Scope) (T, *Unknown, diag.List) {
		value, unknown, problems := evaluate(b.followUpScope(n, s))
		return value, unknown, b.explainLostOutput(n, s, problems)
	}
}

// explainLostOutput adds advice to the errors of a follow-up that uses the output of a command of an earlier run. Only that
// run has the output, and the command's own guard keeps it from running again.
func (b *book) explainLostOutput(n *node, s Scope, problems diag.List) diag.List {
	if !problems.HasErrors() || s.Host == nil {
		return problems
	}
	for _, change := range b.dueFollowUps().visibleChanges(n, s.Host.Name) {
		source := b.byPath(change.Step)
		result, ran := s.Results[source.task.Name].Hosts[s.Host.Name]
		hasOutput := result.Outputs != cty.NilVal || result.Items != cty.NilVal
		if ran && !hasOutput && b.usesOutputOf(n, source) && b.loadEarlierOutput(change, s) == cty.NilVal {
			detail := fmt.Sprintf("Task %q made its change in run %s, and only that run has the task's output. "+
				"To finish the pending follow-up task %q, run `pxrun resume %[2]s`.", source.task.Name, change.Run, n.task.Name)
			return slices.Concat(diag.Error("Output of an earlier run", detail, n.task.Range), problems)
		}
	}
	return problems
}

// followUpScope adds the changes of earlier runs that still count on the scope's host.
func (b *book) followUpScope(n *node, s Scope) Scope {
	if s.Host == nil {
		return b.withChanges(s, b.dueFollowUps().changesForHostSelection(n))
	}
	return b.withChangesAndOutputs(s, b.dueFollowUps().visibleChanges(n, s.Host.Name))
}

func (b *book) withChanges(s Scope, changes []followup.Note) Scope {
	if len(changes) > 0 {
		s.Results = maps.Clone(s.Results)
	}
	for _, change := range changes {
		source := b.byPath(change.Step)
		if result, ran := s.Results[source.task.Name]; ran {
			change.Item = b.keyInResults(source, change, s)
			s.Results[source.task.Name] = withChange(result, change)
		}
	}
	return s
}

// withChange is a result as it was when the change was made. A host that has failed since then stays as it is.
func withChange(result TaskResult, change followup.Note) TaskResult {
	hosts := maps.Clone(result.Hosts)
	for name, h := range hosts {
		if h.Failed || h.Status == event.NotRun || (change.Host != "" && change.Host != name) {
			continue
		}
		h.Changed, h.Status = true, worse(h.Status, event.Changed)
		if items := attributes(h.Items); items[change.Item] != cty.NilVal {
			item := attributes(items[change.Item])
			item["changed"] = cty.True
			items[change.Item] = cty.ObjectVal(item)
			h.Items = cty.ObjectVal(items)
		}
		hosts[name] = h
	}
	sum := taskResult(hosts) // in a rolling block, hosts has only the current one, and result sums up all
	sum.Changed = sum.Changed || result.Changed
	sum.Failed = result.Failed
	sum.Forecast = result.Forecast
	sum.Status = worse(sum.Status, result.Status)
	return sum
}

// completedTokens returns the tokens whose notes can be removed, because the task and all its follow-ups have
// succeeded.
func (r *run) completedTokens() (tokens []string) {
	d := r.b.followUps
	d.mu.Lock()
	defer d.mu.Unlock()
	checked := map[string]bool{}
	for _, change := range slices.Concat(d.earlier, d.own) {
		source := r.b.byPath(change.Step)
		if source == nil || checked[change.Token] || !change.Within(r.e.cfg.Limit) {
			continue
		}
		checked[change.Token] = true
		if !slices.ContainsFunc(append(r.b.withDependents(d.followers[change.Step]), source), func(n *node) bool {
			return !r.hasSucceeded(n) && (n != source || n.left == "" || n.task.After != nil)
		}) {
			tokens = append(tokens, change.Token)
		}
	}
	if len(r.e.cfg.Limit) > 0 || slices.ContainsFunc(r.b.hosts, r.e.links.failed) {
		return tokens // a host that was not read may have a change
	}
	for _, p := range d.completions { // a run was cut between removing its changes and its completions
		pending := slices.ContainsFunc(slices.Concat(d.earlier, d.own), func(change followup.Note) bool { return change.Token == p.Token })
		if source := r.b.byPath(p.Step); source != nil && source.left == "" && !pending {
			tokens = append(tokens, p.Token)
		}
	}
	return tokens
}

// hasSucceeded reports whether a task has succeeded on all of its hosts, with none of its items excluded.
func (r *run) hasSucceeded(n *node) bool {
	n.mu.Lock()
	hosts := n.hosts
	n.mu.Unlock()
	if n.left != "" || n.narrowed || hosts == nil || (len(hosts) == 0 && len(r.e.cfg.Limit) > 0) {
		return false
	}
	return !slices.ContainsFunc(hosts, func(host string) bool { return !r.hasSucceededOn(n, host) })
}

func (r *run) hasSucceededOn(n *node, host string) bool {
	o := r.records[n.index].outcomeOf(host)
	return o != nil && !o.bypassed && severity[o.status] <= severity[event.Changed]
}
