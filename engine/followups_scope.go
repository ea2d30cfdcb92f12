package engine

import (
	"fmt"
	"maps"
	"slices"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A follow-up task tests the result of another task, as in "when = task.conf.changed". If an earlier run made that change
// and stopped before the follow-up, the result in this run is "unchanged". This file edits the results in the Scope with
// which the follow-up is evaluated, so that they show the earlier change. Each change is a followup.Note that was read from
// a host.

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
