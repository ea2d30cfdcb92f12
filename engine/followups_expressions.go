package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that the task "conf" has two follow-ups, "restart" and "notify", each with "when = task.conf.changed". A run changes
// conf, completes the restart, and is interrupted. In the next run, conf has nothing to change, but notify must still run.
//
// This file therefore wraps the expressions of a follow-up, so that they are evaluated in followUpScope. In that scope,
// task.conf.changed stays true until all follow-ups of the change are complete. followUps.declared keeps the unwrapped task.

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
	t.Before = b.asFollowUpHook(n, t.Before)
	t.After = b.asFollowUpHook(n, t.After)
	t.Checks = lists.Map(t.Checks, func(h *Hook) *Hook { return b.asFollowUpHook(n, h) })
	return &t
}

func (b *book) asFollowUpHook(n *node, h *Hook) *Hook {
	if h == nil {
		return nil
	}
	wrapped := *h
	wrapped.Args = withFollowUpScope(b, n, h.Args)
	return &wrapped
}

// shouldRunFollowUp replaces the condition of a follow-up. In the example, followUpScope alone would repeat the restart, so
// this function first checks whether the task has any work left.
func (b *book) shouldRunFollowUp(n *node, s Scope) (bool, *Unknown, diag.List) {
	declared := b.followUps.declared[n]
	due := b.dueFollowUps()
	if s.Host == nil || !due.hasChangesFor(n) {
		return declared.evaluateWhen(s)
	}
	// In a loop over disks, the earlier run may have changed sda, while the same position now holds sdb. The follow-up for sda
	// must not run on sdb.
	if problems := b.refuseIfPendingForOtherItem(n, s); problems != nil {
		return false, nil, problems
	}

	// Evaluate the task without the earlier changes that it has already followed up.
	remainingChanges := due.changesToFollowUp(n, s.Host.Name, s.Item)
	hasWorkLeft, unknown, problems := n.wouldRunInScope(declared, b.withChangesAndOutputs(s, remainingChanges))
	// Likewise, a follow-up that was completed for sda is still to be done for sdb.
	hasWorkLeft = hasWorkLeft || b.lacksCompletionForLoopItem(n, s)
	if !hasWorkLeft {
		// If the evaluation has failed, it may have needed an output that only the earlier run had.
		return false, unknown, b.explainLostOutput(n, s, problems)
	}

	// The task's arguments will be evaluated in followUpScope, so the condition must hold there too.
	return n.wouldRunInScope(declared, b.followUpScope(n, s))
}

// wouldRunInScope reports whether the declared task would run for the scope's host and item. Besides its condition, its hosts
// and its for_each can test for changes, so all three are evaluated with the scope's results.
func (n *node) wouldRunInScope(declared *Task, s Scope) (bool, *Unknown, diag.List) {
	runsPerHost := n.hostKey(s.Host.Name) != onAllHosts
	if runsPerHost && declared.certainlyExcludesHost(s) {
		return false, nil, nil
	}
	if s.Item != nil {
		item, isGone := declared.reevaluateItem(s)
		if isGone {
			return false, nil, nil
		}
		s.Item = item
	}
	return declared.evaluateWhen(s)
}

func (t *Task) certainlyExcludesHost(s Scope) bool {
	if t.Hosts == nil {
		return false
	}
	hosts, unknown, problems := t.Hosts(Scope{Results: s.Results})
	if selectsAll := hosts == nil; selectsAll || unknown != nil || problems.HasErrors() {
		return false
	}
	return !slices.Contains(hosts, s.Host.Name)
}

// reevaluateItem evaluates the task's for_each again, and returns the scope's item with the value that it has now.
// If the for_each cannot be evaluated, the item stays as it is.
func (t *Task) reevaluateItem(s Scope) (item *Item, isGone bool) {
	items, unknown, problems := t.Items(s)
	for i := range items {
		if items[i].Key == s.Item.Key {
			return &items[i], false
		}
	}
	if unknown != nil || problems.HasErrors() {
		return s.Item, false
	}
	return nil, true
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
	hosts, unknown, problems := block.Over(s)
	hosts, contradiction := b.withoutExcluded(block, hosts)
	return hosts, unknown, slices.Concat(problems, contradiction)
}
