package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
)

// A failure is handled if the task (node) ignores it, or if the rescue section of a block catches it. The run's summary shows
// such a host as "ignored" or "rescued", and does not count the task as failed.

// summarizeHandled updates a host's summary if its failure was handled. It returns the status that the host contributes to
// the task's status. o is nil if the task has not ended on the host.
func (r *run) summarizeHandled(n *node, o *outcome, h *event.HostSummary) event.Status {
	// A resumed rolling block skips the hosts that had finished, so their handled failures come from the journal.
	errorBeforeResume := r.b.past.handledFailure(n, h.Host)
	if errorBeforeResume != "" && n.isInRollingBlock() && h.Status == event.Skipped {
		h.Error = errorBeforeResume
	} else if !r.isFullyHandled(n, o, h.Host) {
		return h.Status
	}
	h.Status = n.handledStatus()
	h.NotDone = nil
	if madeChanges := len(h.Done) > 0; madeChanges {
		return event.Changed
	}
	return event.OK
}

// isFullyHandled reports whether an outcome is a failure that was ignored, or whose rescue has succeeded.
func (r *run) isFullyHandled(n *node, o *outcome, host string) bool {
	if o == nil || o.handled == "" {
		return false
	}
	return o.handled != event.Rescued || r.hasRescued(n, host)
}

// hasRescued reports whether each rescue task for a failure of n has ended on the host, without an unhandled failure of its own.
func (r *run) hasRescued(n *node, host string) bool {
	section := flow.Frame{Block: n.handlingBlocks.Rescuer(), Section: flow.Rescue}
	for _, later := range r.records[n.index+1:] { // Each task has one record.
		inSection := slices.Contains(later.n.handlingBlocks, section)
		hadToRun := inSection && later.n.isSelectedForRun() && !later.skipped && later.n.includes(host)
		if !hadToRun {
			continue
		}
		o := later.outcomeOf(host)
		if o == nil {
			return false
		}
		succeeded := severity[o.status] <= severity[event.Changed]
		if isHandled := o.handled != ""; !succeeded && !isHandled {
			return false
		}
	}
	return true
}
