package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// The journal has only digests of the arguments of tasks. To learn what a finished task did, a resume evaluates the task
// again, with the results that the earlier tasks had at the time. This file makes those evaluations.

// pastCall is a task evaluated for one host and item, together with its progress in the journal.
type pastCall struct {
	node  *node
	call  *call
	scope Scope
	// host is the call's host, or the host that has run a run_once task.
	host     string
	recorded progress.Task
}

// pastCallOf adds the progress in the journal to a call that was evaluated in the scope s.
func (w *pastWork) pastCallOf(n *node, c *call, s Scope) pastCall {
	host, t := w.hostAndProgressOf(n, c.host)
	return pastCall{n, c, s, host, t}
}

func (pc pastCall) work() progress.Work {
	return progress.Work{Step: pc.node.task.Path, Host: pc.host, Item: pc.call.item}
}

// isFinishedCommand reports whether the call has run the site's own code, whose effect pxrun cannot check.
func (pc pastCall) isFinishedCommand() bool {
	return pc.call.runs() && pc.recorded.HasMade(pc.call.item) && footprintOf(pc.call.args).Writes == traits.Anything
}

// isUnguardedCommand reports whether a footprint belongs to a command without a guard, that is, without creates or
// unless.
func isUnguardedCommand(f traits.Footprint) bool {
	return f.Writes == traits.Anything && f.Reads == traits.Nothing
}

// runs reports whether the call could be evaluated, and its condition is true.
func (c *call) runs() bool { return c.known() && c.skip == "" }

// isImperative reports whether a task acts whatever the state is, as a command or a restart does.
func (n *node) isImperative(args any) bool {
	f := n.footprint(args)
	return n.affectsLaterTasks() && f.Writes != traits.Nothing && !n.declaresState(f)
}

// callsOf evaluates all items of a task for a host. A for_each that cannot be evaluated gives one unknown call.
func (w *pastWork) callsOf(n *node, host string, results map[string]TaskResult) (calls []pastCall) {
	items, unknown, problems := w.engine.itemsOf(w.book, n, host, results)
	if unknown != nil || problems.HasErrors() {
		return []pastCall{w.pastCallOf(n, &call{host: host, unknown: "for_each is not known"}, Scope{})}
	}
	for _, item := range items {
		scope := w.engine.scope(w.book, n, w.book.host(host), item, results)
		calls = append(calls, w.pastCallOf(n, n.evaluate(scope, n.task.When), scope))
	}
	return calls
}

// originalResults returns the results that the tasks had when the run stopped.
func (w *pastWork) originalResults() map[string]TaskResult {
	w.originalResultsCache.once.Do(func() {
		for _, n := range w.book.nodes {
			if n.task.Unreferenced || !n.usesGeneralModule() {
				continue
			}
			hosts := map[string]HostResult{}
			for _, host := range w.book.hosts {
				if n.includes(host) {
					hosts[host] = w.resultWith(n, host, w.originalResultsCache.results.view(), nil)
				}
			}
			w.originalResultsCache.results.put(n.task, hosts)
		}
	})
	return w.originalResultsCache.results.view()
}

// resultWith rebuilds the result of a finished task on a host. results are those of the earlier tasks, which its for_each may
// use. An item that has an entry in outputs gets that value instead of its stored one.
func (w *pastWork) resultWith(n *node, host string, results map[string]TaskResult, outputs map[progress.Work]cty.Value) HostResult {
	subject, t := w.hostAndProgressOf(n, host)
	items, unknown, problems := w.engine.itemsOf(w.book, n, host, results)
	if !t.IsDone() || unknown != nil || problems.HasErrors() {
		return n.unknownResult()
	}
	parts := make([]HostResult, len(items))
	for i, item := range items {
		key := cmp.Or(item, &Item{}).Key
		parts[i] = w.itemResult(n, subject, &call{item: key}, t)
		if value, replaced := outputs[progress.Work{Step: n.task.Path, Host: subject, Item: key}]; replaced {
			parts[i] = HostResult{Status: event.OK, Outputs: value}
		}
	}
	return joinResults(items, parts)
}
