package engine

import (
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
)

// The body, rescue and always sections of a block work like try, catch and finally. If a task of the body fails on pve1,
// then pve1 skips the rest of the body and runs the rescue section, while pve2 does the opposite.
//
// The package flow has these rules. This file collects the failures to which they are applied: real ones in a run, and
// predicted ones in a plan. A node is a task, and its handlingBlocks are the blocks around it.

// blockFailures holds the failures so far, by the outermost block around the failed task.
type blockFailures struct {
	mu  sync.Mutex
	all map[*flow.Block][]blockFailure
}

// blockFailure is the failure of one task on one host.
type blockFailure struct {
	node    *node
	host    string
	status  event.Status
	rescued bool // a rescue section handles the failure
}

// add records a failure, unless its task is outside all blocks.
func (l *blockFailures) add(f blockFailure) {
	block := f.node.handlingBlocks.Outermost()
	if block == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[*flow.Block][]blockFailure{}
	}
	l.all[block] = append(l.all[block], f)
}

// decide says whether a task runs on a host, is bypassed after a failure, or is a rescue task with nothing to rescue.
func (l *blockFailures) decide(n *node, host string) flow.Verdict {
	return flow.Decide(n.handlingBlocks, l.failuresBefore(n, host))
}

// failuresBefore lists the earlier failures that determine whether task n runs on a host. For a cluster-wide task, a
// failure on any of its hosts counts.
func (l *blockFailures) failuresBefore(n *node, host string) (found []flow.Failure) {
	if !n.isInBlock() {
		return nil
	}
	for _, f := range l.failuresIn(n.handlingBlocks.Outermost()) {
		concernsHost := f.host == host || (n.isClusterWide() && n.includes(f.host))
		if concernsHost && n.comesAfter(f.node) {
			found = append(found, f.asFlowFailure())
		}
	}
	return found
}

func (l *blockFailures) failuresIn(block *flow.Block) []blockFailure {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.all[block])
}

// asFlowFailure says in which blocks the failure has happened, and which of them, if any, rescues it.
func (f blockFailure) asFlowFailure() flow.Failure {
	blocks := f.node.handlingBlocks
	if f.rescued {
		return flow.Failure{Place: blocks, Rescuer: blocks.Rescuer()}
	}
	return flow.Failure{Place: blocks}
}
