package engine

import (
	"reflect"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// Suppose that a run drains a host, and then fails. If nothing was installed in between, the drain should be reverted. After
// half an upgrade it must stay, or guests would return to a broken host. To tell these cases apart, the run numbers its changes
// 1, 2, 3 and so on. If the drain is change 4 and the host's last installation is change 5, something has happened since.
//
// This file only stores the pending undos and those numbers. undo.go records the changes, and decides what to revert.

// undoLog has the pending undos of a run. All tasks of a script share one log.
type undoLog struct {
	mu            sync.Mutex
	pending       []pendingUndo
	changeCounter int // the number of the latest change

	// lastBlockWork has, for each host, the number of the latest change in the main work of a rolling block. An installation is
	// main work, but the drain that prepares it is not.
	lastBlockWork map[string]int
	// lastWork is the same for all tasks.
	lastWork map[string]int
	// lastIrreversible has, for each host, the number of the latest change that has no undo or has failed.
	lastIrreversible map[string]int
	// lastChangeOfTask has the number of the latest change of each task with a before hook. It shows whether the task has
	// changed anything since its hook registered an undo.
	lastChangeOfTask map[taskOnHost]int

	// Some temporary changes expire by themselves, so a goroutine keeps renewing each of them. renewals has the function that
	// stops this goroutine, by the ID of the undo.
	renewals map[string]func()
}

// pendingUndo is a temporary change that has not been reverted yet.
type pendingUndo struct {
	event.Pending
	// changeNumber is 0 if an earlier process has made the change.
	changeNumber int
	// changedHost is the host that was changed. The undo may run on another host.
	changedHost string
	// preparesNextChange marks a mere preparation. If a rolling block fails on the host before any main work, it is reverted.
	preparesNextChange bool
	// endsWithFailure marks a preparation that is reverted even if main work came before it. For example, a guest that was
	// shut down for a reboot is started again, although the host already has new packages.
	endsWithFailure bool
	// failed means that a script has registered the undo, and that this process has already run it without success.
	failed bool
}

func newUndoLog(inherited []pendingUndo) *undoLog {
	return &undoLog{
		pending:          inherited,
		lastBlockWork:    map[string]int{},
		lastWork:         map[string]int{},
		lastIrreversible: map[string]int{},
		lastChangeOfTask: map[taskOnHost]int{},
		renewals:         map[string]func(){},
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

// forgetFinishedWork forgets the work on hosts that are back in service, so that a failed drain of theirs is reverted.
func (l *undoLog) forgetFinishedWork() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for host := range l.lastBlockWork {
		if !slices.ContainsFunc(l.pending, func(p pendingUndo) bool { return p.changedHost == host }) {
			delete(l.lastBlockWork, host)
		}
	}
}

// isRegistered reports whether this process has already logged the undo of a change of task n. That happens only with a module
// that plans and changes several times within one task (Replans). Call it with mu held.
func (l *undoLog) isRegistered(n *node, c module.Change) bool {
	return n.spec.Replans && slices.ContainsFunc(l.pending, func(p pendingUndo) bool {
		return !p.predatesThisProcess() && p.ID == c.ID && reflect.DeepEqual(p.Undo, *c.Undo)
	})
}

// recordFailure counts a failed change as irreversible, because it leaves the host in an unknown state.
func (l *undoLog) recordFailure(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changeCounter++
	l.lastIrreversible[host] = l.changeCounter
}

// hostCounters is a copy of a host's numbers. A change gets its number before it is made, and may then turn out to change
// nothing. The run therefore takes this copy first (countersOf), and restores it in that case (restoreCounters).
type hostCounters struct{ lastIrreversible, lastBlockWork, lastWork int }

func (l *undoLog) countersOf(host string) hostCounters {
	l.mu.Lock()
	defer l.mu.Unlock()
	return hostCounters{l.lastIrreversible[host], l.lastBlockWork[host], l.lastWork[host]}
}

func (l *undoLog) restoreCounters(host string, before hostCounters) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastIrreversible[host], l.lastBlockWork[host] = before.lastIrreversible, before.lastBlockWork
	l.lastWork[host] = before.lastWork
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
