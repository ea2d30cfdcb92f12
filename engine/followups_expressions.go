package engine

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that the task "conf" has two follow-ups, "restart" and "notify", each with "when = task.conf.changed". A run changes
// conf, completes the restart, and is interrupted. In the next run, conf has nothing to change, but notify must still run.
//
// This file therefore wraps the expressions of a follow-up, so that they are evaluated in followUpScope. In that scope,
// task.conf.changed stays true until all follow-ups of the change are complete. followUps.declared keeps the unwrapped task.
//
// A command that this run skips because of creates or unless has no output, so its follow-ups get the output that the earlier run
// has stored.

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

// followUpScope adds the changes of earlier runs that still count on the scope's host.
func (b *book) followUpScope(n *node, s Scope) Scope {
	if s.Host == nil { // The expression selects the hosts.
		return b.withChanges(s, b.dueFollowUps().changesForHostSelection(n))
	}
	return b.withChangesAndOutputs(s, b.dueFollowUps().visibleChanges(n, s.Host.Name))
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

// withChanges returns a copy of the scope in which the tasks of the notes count as changed.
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
		wasChanged := change.Host == onAllHosts || change.Host == name
		if !wasChanged || h.Failed || h.Status == event.NotRun {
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
	// Compute the totals again, and merge the old totals in: in a rolling block, they cover more hosts than result.Hosts has.
	sum := taskResult(hosts)
	sum.Changed = sum.Changed || result.Changed
	sum.Failed = result.Failed
	sum.Forecast = result.Forecast
	sum.Status = worse(sum.Status, result.Status)
	return sum
}

// explainLostOutput adds advice to the errors of a follow-up that uses the output of a command of an earlier run. Only that
// run has the output, and the command's creates or unless condition keeps it from running again.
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

// withChangesAndOutputs returns a copy of the scope in which the tasks of the notes count as changed, and have their outputs.
func (b *book) withChangesAndOutputs(s Scope, changes []followup.Note) Scope {
	for _, change := range changes {
		task := b.byPath(change.Step).task.Name
		result, ran := s.Results[task]
		outputs := b.loadEarlierOutput(change, s)
		if !ran || outputs == cty.NilVal {
			continue
		}
		s.Results = maps.Clone(s.Results)
		s.Results[task] = withRestoredOutputs(result, change.Host, outputs)
	}
	return b.withChanges(s, changes)
}

// withRestoredOutputs returns a copy of a result in which host has the outputs, if this run had no need to run the command.
func withRestoredOutputs(result TaskResult, host string, outputs cty.Value) TaskResult {
	result.Hosts = maps.Clone(result.Hosts)
	for name, h := range result.Hosts {
		commandSkipped := h.Status == event.OK && h.Outputs == cty.NilVal
		if hostsOverlap(host, name) && commandSkipped {
			h.Outputs = outputs
			result.Hosts[name] = h
		}
	}
	return result
}

// loadEarlierOutput returns the stored output of the command that made a pending change. It returns cty.NilVal if
// several runs made the change, if the task's arguments have changed, or if this controller does not have the output.
func (b *book) loadEarlierOutput(change followup.Note, s Scope) cty.Value {
	source := b.byPath(change.Step)
	hasForEach := source.task.Items != nil
	if hasForEach || !source.outputsUsed() {
		return cty.NilVal
	}
	if !source.footprint(nil).IsCommand { // Other modules give outputs even in a run in which they change nothing.
		return cty.NilVal
	}
	stored, found := b.followUps.loadStoredOutputs(source, change)
	if !found || !b.argumentsMatchDigest(source, change.Host, s, stored.Arguments) {
		return cty.NilVal
	}
	return decodeOutputs(stored.Outputs)
}

// loadStoredOutputs reads what the run that made a change has stored for the task source.
func (f *followUpState) loadStoredOutputs(source *node, change followup.Note) (stored storedOutputs, found bool) {
	f.mu.Lock()
	load := f.outputsOfRun
	isAmbiguous := slices.ContainsFunc(f.earlierChanges, func(other followup.Note) bool {
		return other.Step == change.Step && other.Host == change.Host && other.Run != change.Run
	})
	f.mu.Unlock()
	if load == nil || isAmbiguous {
		return stored, false
	}
	key := source.outputsKey(approvedKey{step: change.Step, host: change.Host})
	err := json.Unmarshal(load(change.Run, key), &stored)
	return stored, err == nil
}

// argumentsMatchDigest evaluates the arguments of source, the command's task, and compares them with the digest that the
// earlier run has stored. s is the scope of the follow-up, whose host is used if host is "".
func (b *book) argumentsMatchDigest(source *node, host string, s Scope, digest string) bool {
	if host != "" {
		s.Host = b.host(host)
	}
	if s.Host == nil {
		return false
	}
	s.Item = nil // The item belongs to the follow-up.
	args, _ := source.argumentsOf(s)
	return args != nil && valueDigest(args) == digest
}
