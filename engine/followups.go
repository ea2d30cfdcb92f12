package engine

import (
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
)

// pendingFollowUps are the changes whose follow-ups may not have run (ADR 80). This file decides; followups_notes.go reads and writes.
type pendingFollowUps struct {
	// followers are, by the path of a task, those that ask whether it has changed. An after hook follows its own task.
	followers map[string][]*node

	mu sync.Mutex
	// earlier are the changes that other processes have left, own those of this one.
	earlier, own []followup.Note
	completions  []followup.Note // of other processes
	completed    map[completion]bool
	tokens       map[string]string            // this process's, by the path of their task
	tokensByHost map[string][]string          // the tokens of which a host has a file
	blocks       map[*Rolling][]followup.Note // those that were open when a block first asked
}

type completion struct{ token, by, host, item string }

func completionOf(n followup.Note) completion { return completion{n.Token, n.By, n.Host, n.Item} }

// follow finds the follow-ups of a book, and lets their expressions see earlier changes as changes.
func (b *book) linkFollowUps() {
	b.followUps = &pendingFollowUps{
		followers: map[string][]*node{}, completed: map[completion]bool{}, tokens: map[string]string{},
		tokensByHost: map[string][]string{}, blocks: map[*Rolling][]followup.Note{},
	}
	for _, n := range b.nodes {
		for _, path := range n.follows() {
			b.followUps.followers[path] = append(b.followUps.followers[path], n)
		}
		if len(n.task.Follows) == 0 {
			continue
		}
		t, plain := *n.task, n.task
		t.Hosts, t.Items, t.Args = reminded(b, n, t.Hosts), reminded(b, n, t.Items), reminded(b, n, t.Args)
		t.When = func(s Scope) (bool, *Unknown, diag.List) { // a change never keeps a task from running
			if yes, unknown, problems := b.shouldRunFollowUp(n, plain, s); yes || unknown != nil || problems.HasErrors() {
				return yes, unknown, problems
			}
			return b.shouldRunFollowUp(n, plain, b.remind(n, s))
		}
		n.task = &t
		n.plainWhen = plain.When
	}
}

// shouldRunFollowUp is the condition of a follow-up. Its hosts and items were chosen with the changes of all of them, so it asks
// again whether the results of this scope lead to this host and item, and what each.value is then.
func (b *book) shouldRunFollowUp(n *node, t *Task, s Scope) (bool, *Unknown, diag.List) {
	b.followUps.mu.Lock()
	pending := slices.ContainsFunc(b.followUps.earlier, func(change followup.Note) bool { return slices.Contains(t.Follows, change.Step) })
	b.followUps.mu.Unlock()
	if pending && t.Hosts != nil && n.owner(s.Host.Name) != "" {
		hosts, unknown, problems := t.Hosts(Scope{Results: s.Results})
		if hosts != nil && unknown == nil && !problems.HasErrors() && !slices.Contains(hosts, s.Host.Name) { // nil is all
			return false, nil, nil
		}
	}
	if pending && s.Item != nil {
		items, unknown, problems := t.Items(s)
		if i := slices.IndexFunc(items, func(item Item) bool { return item.Key == s.Item.Key }); i >= 0 {
			s.Item = &items[i]
		} else if unknown == nil && !problems.HasErrors() {
			return false, nil, nil
		}
	}
	if t.When == nil {
		return true, nil, nil
	}
	return t.When(s)
}

// over gives the hosts of a block, with those where one of its tasks has a change to follow up. They stay in it when they pay.
func (b *book) over(block *Rolling, s Scope) ([]string, *Unknown, diag.List) {
	var open []followup.Note
	for _, n := range b.nodes {
		if n.block == block {
			open = append(open, b.pendingChanges(n, "", "")...)
		}
	}
	b.followUps.mu.Lock()
	open = append(open, b.followUps.blocks[block]...)
	if len(open) > 0 && b.followUps.blocks[block] == nil {
		b.followUps.blocks[block] = open
	}
	b.followUps.mu.Unlock()
	return block.Over(b.withChanges(s, open))
}

// follows are the paths of the tasks that a task follows up.
func (n *node) follows() []string {
	if n.task.After != nil {
		return append(slices.Clip(n.task.Follows), n.task.Path)
	}
	return n.task.Follows
}

// owner is a subject as notes have it: a task that runs once may have another one in the next run.
func (n *node) owner(subject string) string {
	if n.whole() || n.once() {
		return ""
	}
	return subject
}

// open are the earlier changes that a task has yet to follow up for a host and item. With no host, as for the expression
// that gives its hosts, each change counts for its own.
func (b *book) pendingChanges(n *node, host, item string) []followup.Note {
	d := b.followUps
	d.mu.Lock()
	defer d.mu.Unlock()
	var open []followup.Note
	for _, change := range d.earlier {
		source := b.byPath(change.Step)
		if source == nil || !slices.Contains(n.follows(), change.Step) {
			continue
		}
		subject := host
		if host == "" {
			subject = change.Host
		}
		perHost := source == n || n.block != nil && source.block == n.block
		switch {
		case perHost && change.Host != "" && change.Host != subject, source == n && change.Item != item:
		case n.task.Procedure != "" && n.task.Procedure != source.task.Procedure: // it is due whole until all of it has succeeded
			open = append(open, change)
		case !d.completed[completion{change.Token, n.task.Path, n.owner(subject), item}]:
			open = append(open, change)
		}
	}
	return open
}

// reminded is an expression of a task, to which the tasks that it has yet to follow up have changed something.
func reminded[T any](b *book, n *node, evaluate func(Scope) (T, *Unknown, diag.List)) func(Scope) (T, *Unknown, diag.List) {
	if evaluate == nil {
		return nil
	}
	return func(s Scope) (T, *Unknown, diag.List) { return evaluate(b.remind(n, s)) }
}

// remind adds to a scope the changes that are open for its host and item.
func (b *book) remind(n *node, s Scope) Scope {
	var host, item string
	if s.Host != nil {
		host = s.Host.Name
	}
	if s.Item != nil {
		item = s.Item.Key
	}
	return b.withChanges(s, b.pendingChanges(n, host, item))
}

func (b *book) withChanges(s Scope, open []followup.Note) Scope {
	for _, change := range open {
		name := b.byPath(change.Step).task.Name
		if result, ran := s.Results[name]; ran {
			s.Results = maps.Clone(s.Results)
			s.Results[name] = withChange(result, change)
		}
	}
	return s
}

// withChange is a result as it was when the change was made. A host that has failed since then stays as it is.
func withChange(result TaskResult, change followup.Note) TaskResult {
	hosts := maps.Clone(result.Hosts)
	for name, h := range hosts {
		if h.Failed || h.Status == event.NotRun || change.Host != "" && change.Host != name {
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

// completedTokens are the tokens with no pending follow-up: their task and all its follow-ups have ended well.
func (r *run) completedTokens() (tokens []string) {
	d := r.b.followUps
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, change := range slices.Concat(d.earlier, d.own) {
		source := r.b.byPath(change.Step)
		if source == nil || slices.Contains(tokens, change.Token) || !change.Within(r.e.cfg.Limit) {
			continue
		}
		if !slices.ContainsFunc(append([]*node{source}, d.followers[change.Step]...), func(n *node) bool {
			return !r.endedWell(n) && (n != source || n.left == "" || n.task.After != nil)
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

// endedWell reports whether a task is through on all of its hosts, and nothing of it was left out.
func (r *run) endedWell(n *node) bool {
	n.mu.Lock()
	hosts := n.hosts
	n.mu.Unlock()
	if n.left != "" || n.narrowed || hosts == nil || len(hosts) == 0 && len(r.e.cfg.Limit) > 0 {
		return false
	}
	rec := r.records[n.index]
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return !slices.ContainsFunc(hosts, func(host string) bool {
		o := rec.outcomes[host]
		return o == nil || o.bypassed || severity[o.status] > severity[event.Changed]
	})
}
