package engine

import (
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
)

// The body, rescue and always sections of a block work like try, catch and finally. Whether a task (node) of a block runs on
// a host therefore depends on the failures before it. blockFailures collects them: the run adds real failures, and the
// planner predicted ones. node.place lists the blocks around a task.

// blockFailure is a failure of a task in a block.
type blockFailure struct {
	node    *node
	host    string
	status  event.Status
	rescued bool
}

// blockFailures are the failures so far, by their outermost block.
type blockFailures struct {
	mu  sync.Mutex
	all map[*flow.Block][]blockFailure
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

func (l *blockFailures) failuresIn(block *flow.Block) []blockFailure {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.all[block])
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
		isClusterWide := n.whole()
		concerns := f.host == host || (isClusterWide && n.includes(f.host))
		if !concerns || !n.comesAfter(f.node) {
			continue
		}
		one := flow.Failure{Place: f.node.handlingBlocks}
		if f.rescued {
			one.Rescuer = f.node.handlingBlocks.Rescuer()
		}
		found = append(found, one)
	}
	return found
}
