package engine

import (
	"reflect"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// pendingUndo is a temporary change that has not been reverted yet. changeNumber is the value of undoLog.changeCounter when
// the change began, or 0 if an earlier process made it.
type pendingUndo struct {
	event.Pending
	changeNumber int
	// changedHost is the host that the change is about; the undo may run on another one.
	changedHost string
	// preparesNextChange means that the change is reverted if a rolling block fails on the host before any real work.
	preparesNextChange bool
	// endsWithFailure means that it is reverted even if earlier work keeps the host out of service, as a guest's shutdown is.
	endsWithFailure bool
	// failed means that this process has run the undo of a script, and the undo has failed.
	failed bool
}

// undoLog has the pending undos of a run. All tasks of a Series share one.
//
// After a failure, an undo may run only if no later change relies on it: a drain is reverted if nothing was installed since,
// but not after half an upgrade. The log therefore numbers all changes, so that an undo's changeNumber can be compared with
// them.
type undoLog struct {
	mu            sync.Mutex
	pending       []pendingUndo // temporary changes in place
	changeCounter int           // a logical clock; the three maps below hold its values

	lastBlockWork    map[string]int     // by host: when work of a rolling block was last begun
	lastIrreversible map[string]int     // by host: when a change without an undo was last begun, or one failed
	lastChangeOfTask map[taskOnHost]int // when a task with a before hook last began a change of its own

	renewals map[string]func() // ends the renewal, by the ID of its undo
}

func newUndoLog(inherited []pendingUndo) *undoLog {
	return &undoLog{
		pending: inherited, lastBlockWork: map[string]int{}, lastIrreversible: map[string]int{}, lastChangeOfTask: map[taskOnHost]int{},
		renewals: map[string]func(){},
	}
}

// listPending returns a copy of the pending undos, oldest first.
func (l *undoLog) listPending() []pendingUndo {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.pending)
}

// removeWhere takes pending undos out of the log, and returns them. It calls which with mu held.
func (l *undoLog) removeWhere(which func(pendingUndo) bool) (removed []pendingUndo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = slices.DeleteFunc(l.pending, func(p pendingUndo) bool {
		if !which(p) {
			return false
		}
		removed = append(removed, p)
		return true
	})
	return removed
}

// isRegistered reports whether an earlier pass has registered the undo of a change. It then keeps its place in the order of undos.
// Only a module that expects several passes (Replans) makes the same change twice. Call it with mu held.
func (l *undoLog) isRegistered(n *node, c module.Change) bool {
	return n.spec.Replans && slices.ContainsFunc(l.pending, func(p pendingUndo) bool {
		return p.changeNumber > 0 && p.ID == c.ID && reflect.DeepEqual(p.Undo, *c.Undo)
	})
}

// recordFailure notes that a change on a host failed, so that the host's state is unknown.
func (l *undoLog) recordFailure(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changeCounter++
	l.lastIrreversible[host] = l.changeCounter
}

// hostCounters is what the log has about a host before a change.
type hostCounters struct{ lastIrreversible, lastBlockWork int }

func (l *undoLog) countersOf(host string) hostCounters {
	l.mu.Lock()
	defer l.mu.Unlock()
	return hostCounters{l.lastIrreversible[host], l.lastBlockWork[host]}
}

// restoreCounters reverts what recordChange has noted of a change that then changed nothing.
func (l *undoLog) restoreCounters(host string, before hostCounters) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastIrreversible[host], l.lastBlockWork[host] = before.lastIrreversible, before.lastBlockWork
}

// endRenewal stops renewing a temporary change that expires by itself, and waits until the renewal has ended.
func (l *undoLog) endRenewal(id string) {
	l.mu.Lock()
	end := l.renewals[id]
	delete(l.renewals, id)
	l.mu.Unlock()
	if end != nil {
		end()
	}
}
