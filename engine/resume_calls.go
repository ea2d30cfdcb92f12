package engine

import (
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
	host, recorded := w.hostAndProgressOf(n, c.host)
	return pastCall{n, c, s, host, recorded}
}

func (pc pastCall) work() progress.Work {
	return pc.node.workOn(pc.host, pc.call.item)
}

// journalKeyOf returns the key of a for_each item. A task without for_each has one nil item.
func journalKeyOf(item *Item) string {
	if item == nil {
		return progress.AnyItem
	}
	return item.Key
}

// ranOnOtherHost reports whether a run_once task has run on another host than the one for which it is evaluated now.
func (pc pastCall) ranOnOtherHost() bool { return pc.call.host != pc.host }

// hasNoRecord reports whether the journal has no progress of the task on this host. The task was not reached, is new, or
// belongs to a block that starts over.
func (pc pastCall) hasNoRecord() bool { return !pc.recorded.HasRecord() }

// hasMadeChange reports whether the journal has a successful change or command of the call.
func (pc pastCall) hasMadeChange() bool { return pc.recorded.HasMade(pc.call.item) }

func (pc pastCall) footprint() traits.Footprint { return footprintOf(pc.call.args) }

// isRead reports whether the call is a read-only command.
func (pc pastCall) isRead() bool { return isRead(pc.footprint()) }

// argumentsDigest returns the digest of the call's present arguments, in the form that the journal stores.
func (w *pastWork) argumentsDigest(pc pastCall) string {
	return w.book.identities.Of(pc.call.args, pc.node.task.Sensitive)
}

// isFinishedCommand reports whether the call has run the site's own code, whose effect pxrun cannot check.
func (pc pastCall) isFinishedCommand() bool {
	return pc.call.runs() && pc.hasMadeChange() && pc.footprint().Writes == traits.Anything
}

// runs reports whether the call could be evaluated, and its condition is true.
func (c *call) runs() bool { return c.known() && c.skip == "" }

func (w *pastWork) hostsOf(n *node, results map[string]TaskResult) []string {
	hosts, _, _ := w.engine.selectHosts(w.book, n, Scope{Results: results})
	return hosts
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

// originalResults returns the results that commands, files and similar tasks had when the run stopped. It omits the tasks of
// Proxmox modules, which a resume plans again, and the tasks that no expression refers to.
func (w *pastWork) originalResults() map[string]TaskResult {
	cache := &w.originalResultsCache
	cache.once.Do(func() {
		for _, n := range w.book.nodes {
			if n.task.Unreferenced || !n.usesGeneralModule() {
				continue
			}
			hosts := map[string]HostResult{}
			for _, host := range w.book.hosts {
				if n.includes(host) {
					hosts[host] = w.rebuildResult(n, host, cache.results.view(), nil)
				}
			}
			cache.results.put(n.task, hosts)
		}
	})
	return cache.results.view()
}

// rebuildResult rebuilds the result of a finished task on a host. results are those of the earlier tasks, which its for_each may
// use. The optional map outputs replaces the stored outputs of some items, to try out the effect of other values.
func (w *pastWork) rebuildResult(n *node, host string, results map[string]TaskResult, outputs map[progress.Work]cty.Value) HostResult {
	ranOn, recorded := w.hostAndProgressOf(n, host)
	items, unknown, problems := w.engine.itemsOf(w.book, n, host, results)
	if !recorded.IsDone() || unknown != nil || problems.HasErrors() {
		return n.unknownResult()
	}
	parts := make([]HostResult, len(items))
	for i, item := range items {
		key := journalKeyOf(item)
		parts[i] = w.itemResult(n, ranOn, &call{item: key}, recorded)
		if value, replaced := outputs[n.workOn(ranOn, key)]; replaced {
			parts[i] = HostResult{Status: event.OK, Outputs: value}
		}
	}
	return joinResults(items, parts)
}
