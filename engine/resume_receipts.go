package engine

import (
	"crypto/rand"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A host can tell a resume two things about a raw command: whether the command has succeeded after pxrun was killed, and whether
// the host has booted since. This file notes in the journal what the controller needs for these questions.

// receiptKey is the context key for the *replay.Receipt of the running change.
type receiptKey struct{}

// newReceipt returns nil unless the change is a command of the user's own tasks.
func (r *run) newReceipt(n *node, c *call, change module.Change) *replay.Receipt {
	if !change.Impact.Opaque || isFromHook(change) || !n.isUserTask() {
		return nil
	}
	receipt := &replay.Receipt{Boot: r.bootID(change.Host)}
	isUsed := n.outputsUsed()
	if script := r.b.scriptCall; script != nil {
		if !n.isInCalledRunbook() {
			isUsed = !script.ResultUnused
		}
		receipt.IfDone = []replay.Entry{script.SuccessEntry(r.b.describeCommand(n, c), outputsNotNeeded)}
	}
	receipt.NeedsOutput = isUsed || footprintOf(c.args).FailedWhen.ReadsOutput()
	if change.Imperative {
		receipt.ID = rand.Text()
	}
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

// addBoot raises a doubt about a finished command if its machine has booted, and work remains for its host.
func (w *pastWork) addBoot(facts *callFacts, pc pastCall) {
	boot := w.engine.cfg.Booted[pc.node.machineOf(pc.host)]
	if boot == "" || !pc.node.isUserTask() || !pc.isFinishedCommand() || pc.footprint().HasGuard() {
		return
	}
	facts.doubtIDs[resume.HostBooted] = boot
	facts.Booted = slices.ContainsFunc(w.book.nodes, func(n *node) bool {
		_, recorded := w.hostAndProgressOf(n, pc.host)
		return n.left == "" && !recorded.IsDone() && !recorded.Handled && n.includes(pc.host)
	})
}
