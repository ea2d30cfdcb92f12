package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
)

// A follow-up task tests another task's result, as in "when = task.conf.changed". If an earlier run made that change and
// stopped, the follow-up must still run. This file wraps each expression of a follow-up (a node), so that it is evaluated in
// followUpScope, whose results include the changes of earlier runs. followUps.declared keeps the unwrapped task.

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

// shouldRunFollowUp is the condition of a follow-up. Suppose that a change has the follow-ups "restart" and "notify", and that
// the earlier run completed only the restart. followUpScope shows the change to both, but the restart must not run again. The
// declared condition must therefore hold twice:
//
//  1. with only the changes that this task has yet to follow up, and
//  2. in followUpScope, in which the task's arguments are evaluated.
//
// Point 1 has an exception for a task in a loop over results. (Such a loop repeats whole steps for each LoopItem, while an Item
// belongs to the task's own for_each.) If the earlier run completed the task for another loop item, only point 2 counts.
func (b *book) shouldRunFollowUp(n *node, s Scope) (bool, *Unknown, diag.List) {
	due := b.dueFollowUps()
	if s.Host == nil || !due.hasChangesFor(n) {
		return b.followUps.declared[n].evaluateWhen(s)
	}
	if problems := b.checkLoopItem(n, s); problems != nil { // The pending work is for a loop item that has been replaced.
		return false, nil, problems
	}
	notFollowedUp := due.changesToFollowUp(n, s.Host.Name, s.Item)
	holds, unknown, problems := b.followUpApplies(n, b.withChangesAndOutputs(s, notFollowedUp))
	if !holds && !b.hasNewLoopItem(n, s) {
		return false, unknown, b.explainLostOutput(n, s, problems) // An error may be due to an output that only the earlier run had.
	}
	return b.followUpApplies(n, b.followUpScope(n, s))
}

// followUpApplies evaluates the declared condition. A task's hosts and for_each can test for changes too, so they must also
// include the scope's host and item.
func (b *book) followUpApplies(n *node, s Scope) (bool, *Unknown, diag.List) {
	t := b.followUps.declared[n]
	runsPerHost := n.hostKey(s.Host.Name) != ""
	if t.Hosts != nil && runsPerHost {
		hosts, unknown, problems := t.Hosts(Scope{Results: s.Results})
		isRestricted := hosts != nil && unknown == nil && !problems.HasErrors() // nil means all hosts
		if isRestricted && !slices.Contains(hosts, s.Host.Name) {
			return false, nil, nil
		}
	}
	if s.Item != nil {
		items, unknown, problems := t.Items(s)
		if i := slices.IndexFunc(items, func(item Item) bool { return item.Key == s.Item.Key }); i >= 0 {
			s.Item = &items[i] // The item's value may depend on this scope's results too.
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
