package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
)

// The output of a finished task is lost to a resume if it was secret, or is stored on another controller. If no remaining work
// needs it, the task stays finished, and so do the finished tasks that have used it (its consumers). Otherwise the task runs
// again, and may return another value. refuseIfGuardedCommandUsed and refuseIfConditionFlipped refuse the resume where that would
// do harm.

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

// skipConsumerOfLostOutput reports whether a finished call cannot be evaluated because it uses a lost output.
//
// w.unneededOutputs has the tasks whose lost output no remaining work needs. Only their consumers are skipped. The task is
// then added to that set, so that its own finished consumers are skipped in the same way.
func (w resumeDecider) skipConsumerOfLostOutput(pc pastCall) bool {
	isUnneeded := func(r Ref) bool { return w.unneededOutputs.has(r.Path) }
	if !pc.call.problems.HasErrors() || !pc.recorded.IsDone() || !slices.ContainsFunc(pc.node.referencedResults(), isUnneeded) {
		return false
	}
	w.unneededOutputs.add(pc.node.task.Path)
	return true
}

// noteRegeneratedOutput records that task n regenerates its output, and warns once for each host.
func (w resumeDecider) noteRegeneratedOutput(n *node, host string) {
	w.regeneratedOutputs.add(n.task.Path)
	if !n.warned(host + "\nlost") {
		w.engine.tell(context.Background(), n.task.Path, host, event.Warning{Text: "task " + n.task.Name +
			" runs again, and may return a different " +
			"result. Its first output cannot be reused, because the output was secret, " +
			"is stored on another controller, or came from different arguments"})
	}
}

// usesRegeneratedOutput reports whether a task uses a regenerated output.
func (w *pastWork) usesRegeneratedOutput(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool { return w.regeneratedOutputs.has(r.Path) })
}

// blockUsesRegeneratedOutput reports whether a rolling block uses an output that is regenerated before the block. All hosts need the new
// value then, so none of them counts as finished. w is nil in a new run.
func (w *pastWork) blockUsesRegeneratedOutput(block *Rolling) bool {
	isRegeneratedOutside := func(r Ref) bool { return w.regeneratedOutputs.has(r.Path) && w.book.byPath(r.Path).block != block }
	return w != nil && slices.ContainsFunc(w.book.nodes, func(n *node) bool {
		return n.block == block && slices.ContainsFunc(n.referencedResults(), isRegeneratedOutside)
	})
}

// refuseIfGuardedCommandUsed refuses to regenerate an output that a guarded command (one with creates or unless) has already used.
// That command would not run with the new value, so a database and its client could end up with different passwords.
func (w resumeDecider) refuseIfGuardedCommandUsed(n *node, c *call) error {
	f := footprintOf(c.args)
	if !f.IsCommand || f.HasGuard() { // Only a command without a guard is sure to run again.
		return nil
	}
	for _, consumer := range w.book.usersOf(n) {
		for _, host := range w.recordedHosts[consumer.task.Path] {
			getsThisOutput := host == c.host || n.once()
			if getsThisOutput && w.hasRunGuardedCommand(consumer, host) {
				return n.refuseResume(c.host,
					"the task's output is needed but was not saved. Task "+consumer.task.Name+" has already used the output. "+
						"That task has a condition, so it may not run again with a new output",
					"the same output value for all tasks",
					"resume on the machine that started the run. "+
						"Alternatively, revert the work of the task that used the output, then start a new run",
				)
			}
		}
	}
	return nil
}

// hasRunGuardedCommand reports whether task n is a guarded command that has made a change on the host.
func (w resumeDecider) hasRunGuardedCommand(n *node, host string) bool {
	if _, recorded := w.hostAndProgressOf(n, host); len(recorded.Made) == 0 || w.book.host(host) == nil {
		return false
	}
	args, _ := n.argumentsOf(Scope{Host: w.book.host(host)})
	f := footprintOf(args)
	return f.IsCommand && f.HasGuard()
}

// refuseIfConditionFlipped refuses the resume if a task has already started, but a regenerated output makes its condition false.
// Skipping the task would also skip the tasks that must follow it. After an edit of the runbook, the skip may be intended.
func (w resumeDecider) refuseIfConditionFlipped(pc pastCall) error {
	n, c := pc.node, pc.call
	isSkippedNow, hasStarted := c.skip != "", pc.recorded.BegunItems[c.item]
	if !isSkippedNow || !hasStarted || w.engine.cfg.Edited {
		return nil
	}
	for _, ref := range n.referencedResults() {
		if w.regeneratedOutputs.has(ref.Path) {
			return n.refuseResume(c.host,
				"the task's condition was true earlier in this run, but is false with the new result of "+ref.Path,
				"the result that "+ref.Path+" had",
				"resume on the machine that started the run, or finish the remaining tasks manually",
			)
		}
	}
	return nil
}
