package engine

import (
	"crypto/rand"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that a run executes a command and then fails, and that the user edits the command before the resume. The resume has to
// notice the edit, yet the journal must not contain the arguments or outputs of tasks. So the journal gets digests of them.
// This file collects the digests in the outcome of a task.
//
// The journal also gets what a resume needs to ask a host whether a raw command has succeeded after pxrun was killed, and whether
// the host has booted since.

// performedCall has the digests of a call, which is a task (node) evaluated for one host and for_each item. An empty digest is
// not written to the journal.
type performedCall struct {
	call *call
	item *Item
	// identity is the digest of the arguments.
	identity string
	// checksum is the digest of the output of a read-only command.
	checksum string
}

// recordPerformedCall stores the call in the outcome of its item. It returns the identity to write to the journal, or nil.
func (a *attempt) recordPerformedCall(resumed resumption) *progress.Identities {
	if !a.r.recordsDigestsOf(a.n) || !a.call.runs() {
		return nil
	}
	// If this process is itself a resume, the call may keep its old result in place of running again.
	keepsOldResult := resumed.skipped
	keepsOldFailure := resumed.replayedFailure != nil
	if hasNeverRun := keepsOldResult && resumed.result.Status == event.Skipped; hasNeverRun {
		return nil
	}
	performed := performedCall{call: a.call, item: a.item}
	if !keepsOldResult && !keepsOldFailure { // Otherwise the journal keeps the identity with which the call has run.
		performed.identity = a.r.b.identities.Of(a.call.args, a.n.task.Sensitive)
	}
	a.outcome.calls = []performedCall{performed}
	identities := a.outcome.identities()
	if identities != nil && a.item != nil { // The digest is keyed, because any item may hold a secret.
		(*identities)[a.call.item+progress.ValueSuffix] = a.r.b.identities.Of(Item{Value: a.item.Value}, true)
	}
	return identities
}

func (r *run) recordsDigestsOf(n *node) bool {
	isCommandOrFile := n.usesGeneralModule() // A task for a Proxmox VE object is planned again anyway.
	canStoreKey := r.e.cfg.Outputs != nil    // The digest of secret arguments needs a key, which is stored with the outputs.
	return isCommandOrFile && r.b.resumesByJournal() && canStoreKey
}

// recordChecksum completes the one call that recordPerformedCall may have stored, once its output is known. Only a read-only
// command gets a checksum, and only if its output is used and is not secret.
func (a *attempt) recordChecksum() {
	outputs := a.outcome.result.Outputs
	if len(a.outcome.calls) == 0 || outputs == cty.NilVal || !a.n.outputsUsed() {
		return
	}
	if isRead(footprintOf(a.call.args)) && !a.r.e.mayBeSecret(a.r.b, a.n, a.call.args, outputs) {
		a.outcome.calls[0].checksum = a.r.e.checksumOf(a.n, outputs)
	}
}

func (e *Engine) checksumOf(n *node, outputs cty.Value) string {
	return resume.Checksum(e.cfg.RunID, answerText(n, outputs))
}

func (o *outcome) identities() *progress.Identities {
	return digestsByItem[progress.Identities](o, func(c performedCall) string { return c.identity })
}

func (o *outcome) checksums() *progress.Checksums {
	return digestsByItem[progress.Checksums](o, func(c performedCall) string { return c.checksum })
}

// digestsByItem returns nil if no call has a digest. The outcome of a whole task has the calls of all of its items.
func digestsByItem[M ~map[string]string](o *outcome, digestOf func(performedCall) string) (all *M) {
	for _, done := range o.calls {
		if digest := digestOf(done); digest != "" {
			if all == nil {
				all = &M{}
			}
			(*all)[done.call.item] = digest
		}
	}
	return all
}

// receiptKey is the context key for the *replay.Receipt of the running change.
type receiptKey struct{}

// newReceipt returns nil unless the change is a command of the user's own tasks.
func (c *runningChange) newReceipt(call *call) *replay.Receipt {
	if !c.Impact.Opaque || isFromHook(c.Change) || !c.n.isUserTask() {
		return nil
	}
	receipt := &replay.Receipt{ID: rand.Text(), Boot: c.r.bootID(c.Host)}
	isUsed := c.n.outputsUsed()
	if script := c.r.b.scriptCall; script != nil {
		if !c.n.isInCalledRunbook() {
			isUsed = !script.ResultUnused
		}
		receipt.IfDone = []replay.Entry{script.SuccessEntry(c.r.b.describeCommand(c.n, call), outputsNotNeeded)}
	}
	receipt.NeedsOutput = isUsed || footprintOf(call.args).FailedWhen.ReadsOutput()
	return receipt
}

// bootID takes the host's boot ID from the lease, which saves a round trip.
func (r *run) bootID(host string) string {
	r.mu.Lock()
	lease := r.lease
	r.mu.Unlock()
	if byHost, ok := lease.(heldLeases); ok {
		lease = byHost[host]
	}
	if informed, ok := lease.(interface{ BootID(string) string }); ok {
		return informed.BootID(host)
	}
	return ""
}
