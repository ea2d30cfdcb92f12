package engine

import (
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/zclconf/go-cty/cty"
)

// The journal must not contain the arguments or outputs of tasks, yet a resume has to know whether they have changed. So the run
// records two digests for each call (a task evaluated for one host and item): the identity of its arguments and, for a
// read-only command (a read), the checksum of its output (answer).
//
// Each item has an outcome of its own, with at most one call. joinItems merges those into the outcome of the task on the host,
// whose digests go into the journal.

// performedCall is an item that a task has performed, or has found finished.
type performedCall struct {
	call *call
	item *Item
	// identity is "" if the journal keeps the identity from an earlier process.
	identity string
	// checksum is "" unless this process has read an answer that is not secret.
	checksum string
}

// recordPerformedCall stores the call in the outcome of its item, and returns its identity for the journal. It returns nil if a
// resume will not compare the arguments: Proxmox modules are planned again anyway, and a Lua script has its own records.
func (r *run) recordPerformedCall(o *outcome, t *target, c *call, item *Item) *progress.Identities {
	n := t.n
	wasFinished := t.resumed.skipped // by an earlier process of the run
	wasSkipped := wasFinished && t.resumed.result.Status == event.Skipped
	canStoreKey := r.e.cfg.Outputs != nil // The digest of secret arguments needs a key, which is stored with the outputs.
	if !n.usesGeneralModule() || r.b.scripted || !canStoreKey {
		return nil
	}
	if !c.runs() || wasSkipped {
		return nil
	}
	o.calls = []performedCall{{call: c, item: item}}
	isReplayed := wasFinished || t.resumed.replayedFailure != nil // The call does not run again, so its old identity stays.
	if !isReplayed {
		o.calls[0].identity = r.b.identities.Of(c.args, n.task.Sensitive)
	}
	return o.identities()
}

// identities returns the identities of a task's calls on one host, by for_each item, or nil if there are none.
func (o *outcome) identities() *progress.Identities {
	var all *progress.Identities
	for _, done := range o.calls {
		if done.identity == "" {
			continue
		}
		if all == nil {
			all = &progress.Identities{}
		}
		(*all)[done.call.item] = done.identity
	}
	return all
}

// recordChecksum adds the checksum of a read's answer to the outcome of one item.
func (r *run) recordChecksum(n *node, args any, o *outcome) {
	outputs := o.result.Outputs
	if len(o.calls) == 0 || outputs == cty.NilVal || !n.outputsUsed() {
		return
	}
	if isRead(footprintOf(args)) && !r.e.mayBeSecret(r.b, n, args, outputs) {
		o.calls[0].checksum = r.e.checksumOf(n, outputs)
	}
}

func (e *Engine) checksumOf(n *node, outputs cty.Value) string {
	return resume.Checksum(e.cfg.RunID, answerText(n, outputs))
}

// checksums returns the checksums of a task's outputs on one host, by for_each item, or nil if there are none.
func (o *outcome) checksums() *progress.Checksums {
	var all *progress.Checksums
	for _, done := range o.calls {
		if done.checksum == "" {
			continue
		}
		if all == nil {
			all = &progress.Checksums{}
		}
		(*all)[done.call.item] = done.checksum
	}
	return all
}
