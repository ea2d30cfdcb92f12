package engine

import (
	"slices"

	"github.com/zclconf/go-cty/cty"
)

// The output of a finished task is lost to a resume if it was secret, or is stored on another controller. This file decides
// whether that matters. If no remaining work needs the output, the task stays finished, and so do the finished tasks that
// have used it. Otherwise the task runs again: see resume_regenerate.go.
//
// A node is a task, and a call is a task evaluated for one host and item. The consumers of a task are the later tasks that
// refer to its result.

// needsOutput reports whether remaining work may use the output that task n had on a host.
func (w *pastWork) needsOutput(n *node, host string) bool {
	return n.outputsUsed() && slices.ContainsFunc(w.book.usersOf(n), func(consumer *node) bool {
		return !consumer.isDeselected() && w.consumerNeedsOutput(consumer, n, host)
	})
}

// consumerNeedsOutput reports whether a consumer may still be evaluated with the output that source had on a host.
func (w *pastWork) consumerNeedsOutput(consumer, source *node, host string) bool {
	consumerHosts, hostsUnknown, _ := w.engine.hostsOf(w.book, consumer, Scope{})
	_, itemsKnown := consumer.inventoryItems(w.book.host(host))
	if hostsUnknown != nil || !itemsKnown {
		return true // Its hosts or items depend on results, so it cannot be shown to be finished.
	}
	if w.book.repeatsOnResume(consumer) || w.alwaysRedoesTemporaryChange(consumer) {
		return true // It runs again even if it is finished.
	}
	bothRunPerHost := source.hostKey(host) != onAllHosts && consumer.hostKey(host) != onAllHosts // Neither is run_once or cluster-wide.
	if bothRunPerHost && slices.Contains(consumerHosts, host) {
		consumerHosts = []string{host} // Each host uses only its own output.
	}
	for _, h := range consumerHosts {
		// A finished consumer counts if remaining work needs its output in turn.
		_, recorded := w.hostAndProgressOf(consumer, h)
		if len(recorded.UndoneItems) > 0 || !recorded.IsDone() || w.needsOutput(consumer, h) {
			return true
		}
	}
	return false
}

// hasLostOutputOfFinishedWork reports whether the output of a finished call is lost, and only finished tasks use it.
func (w *pastWork) hasLostOutputOfFinishedWork(pc pastCall) bool {
	isLost := pc.node.outputsUsed() && w.recordedResult(pc).Outputs == cty.NilVal
	return isLost && !w.needsOutput(pc.node, pc.host)
}

// skipConsumerOfLostOutput reports whether a finished call cannot be evaluated because it uses a lost output.
//
// w.unneededOutputs has the tasks whose lost output no remaining work needs. Only their consumers are skipped. The task is
// then added to that set, so that its own finished consumers are skipped in the same way.
func (w *pastWork) skipConsumerOfLostOutput(pc pastCall) bool {
	isUnneeded := func(r Ref) bool { return w.unneededOutputs.has(r.Path) }
	if !pc.call.problems.HasErrors() || !pc.recorded.IsDone() || !slices.ContainsFunc(pc.node.referencedResults(), isUnneeded) {
		return false
	}
	w.unneededOutputs.add(pc.node.task.Path)
	return true
}
