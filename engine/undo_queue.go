package engine

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// After a failed run, undos start the guests that the run has shut down. A guest cannot start while it is locked, for
// example by a backup, which can take hours. The other guests should not stay down for that long.
//
// The undo's script then exits with gueststart.LockedExit, and is repeated later. A script that an older release has stored just
// fails, so its failure is translated into that status.

// undoQueue runs undos in the order in which its caller passes them to revert, with one exception: while an undo waits for
// a locked guest, the queue runs the undos that start other guests early.
type undoQueue struct {
	engine *Engine
	site   *inventory.Site
	// mayContinue is false once no further command may be sent, for example after the loss of the lease.
	mayContinue func() bool
	// runFor returns the run whose closing step cares for a node's guests. drained has the nodes whose drains the undos revert,
	// and says for each whether the revert has begun.
	runFor  func(node string) *run
	drained map[string]bool
	// down are the guests that were down when their drain's revert began.
	down []module.GuestDown
	// mayRunEarly has the remaining undos that start a guest, newest first. ranEarly has those that have succeeded early.
	mayRunEarly, ranEarly []event.Pending
}

// newUndoQueue takes the undos that the caller intends to run, oldest first.
func (e *Engine) newUndoQueue(site *inventory.Site, pending []event.Pending, mayContinue func() bool) *undoQueue {
	q := &undoQueue{engine: e, site: site, mayContinue: mayContinue, drained: map[string]bool{}}
	q.runFor = func(node string) *run { return e.runOn(site, node) }
	for _, p := range slices.Backward(pending) {
		if p.ID == nodestate.DrainID(p.Subject()) {
			q.drained[p.Subject()] = false
		}
		guest := p.Undo.Guest
		startsInPlace := guest != nil && guest.From == guest.To // as opposed to a migration
		needsNoOtherUndo := p.Undo.Apart
		if needsNoOtherUndo && startsInPlace {
			q.mayRunEarly = append(q.mayRunEarly, p)
		}
	}
	return q
}

// newQueue returns a queue for the selected undos of a run.
func (u *undos) newQueue(all []pendingUndo, selected func(pendingUndo) bool) *undoQueue {
	var pending []event.Pending
	for _, p := range all {
		if selected(p) {
			pending = append(pending, p.Pending)
		}
	}
	q := u.r.e.newUndoQueue(u.r.b.rb.Site, pending, u.mayRevert)
	q.runFor = func(string) *run { return u.r }
	return q
}

// isGuestLocked reports whether an undo has failed on a guest's lock. The exit statuses of a site's undos have no such meaning.
func isGuestLocked(p event.Pending, err error) bool {
	isBuiltIn := p.Undo.Origin == nil
	return isBuiltIn && gueststart.IsLocked(err)
}

// revert runs an undo, unless the undo has already run early, and records the result.
func (q *undoQueue) revert(ctx context.Context, p event.Pending) error {
	same := func(other event.Pending) bool {
		return other.Run == p.Run && other.ID == p.ID && other.Undo.Host == p.Undo.Host
	}
	if slices.ContainsFunc(q.ranEarly, same) {
		return nil
	}
	q.mayRunEarly = slices.DeleteFunc(q.mayRunEarly, same)
	node := p.Subject()
	begun, ofDrain := q.drained[node]
	ofDrain = ofDrain && p.Undo.Origin == nil
	if ofDrain && !begun { // No guest that is down waits for the others to migrate back.
		q.drained[node] = true
		q.down = append(q.down, q.runFor(node).startDrainedGuests(ctx, node, true)...)
		q.mayRunEarly = slices.DeleteFunc(q.mayRunEarly, func(p event.Pending) bool { return q.verdictOn(p).Cause.IsMeant() })
	}
	result := q.attempt(ctx, p)
	err := q.engine.recordUndo(ctx, q.site, p, result)
	migrates := p.Undo.Guest != nil && p.Undo.Guest.From != p.Undo.Guest.To
	mayHaveStopped := migrates && (result.err != nil || strings.Contains(result.stdout, module.UndoCaveat))
	if isLast := p.ID == nodestate.DrainID(node); ofDrain && (isLast || mayHaveStopped) && q.mayContinue() {
		q.runFor(node).startDrainedGuests(ctx, node, !isLast)
	}
	return err
}

// verdictOn is the closing step's verdict on the guest that an undo starts; the zero value for other undos.
func (q *undoQueue) verdictOn(p event.Pending) module.GuestDown {
	g := p.Undo.Guest
	return lists.First(q.down, func(d module.GuestDown) bool {
		return g != nil && g.From == g.To && guestKey(d.Guest) == guestKey(g.Guest)
	})
}

// attempt runs an undo. It starts no guest that is meant to be down, and does not fail for one that may be.
func (q *undoQueue) attempt(ctx context.Context, p event.Pending) undoResult {
	verdict := q.verdictOn(p)
	if verdict.Cause.IsMeant() {
		return undoResult{stdout: module.UndoCaveat + verdict.Why + ", so pxrun does not start it"}
	}
	result := q.engine.attemptUndo(ctx, nil, q.site, p)
	if isGuestLocked(p, result.err) {
		result = q.retryWhileLocked(ctx, p, result)
	}
	if result.err != nil && verdict.Excuse != "" && ctx.Err() == nil {
		return undoResult{stdout: module.UndoCaveat + "it may stay down (" + verdict.Excuse + "): " + result.err.Error()}
	}
	return result
}

// retryWhileLocked repeats an undo until its guest is unlocked, and returns the last result. The first attempt
// has set up the result, so each repetition only runs the undo's command (takeBack).
func (q *undoQueue) retryWhileLocked(ctx context.Context, p event.Pending, result undoResult) undoResult {
	const until = "a locked guest can start"
	e, clock := q.engine, q.engine.cfg.Clock
	host := e.undoneOf(q.site, p).About // the host under which the user sees the undo
	e.tell(ctx, p.Step, host, event.Waiting{For: until, Saw: result.err.Error(), Limit: gueststart.LockTimeout})
	for isGuestLocked(p, result.err) && clock.Now().Sub(result.began) < gueststart.LockTimeout {
		q.startOtherGuests(ctx)
		if clock.Sleep(ctx, gueststart.RetryEvery) != nil || !q.mayContinue() {
			break
		}
		result.stdout, result.err = e.takeBack(ctx, q.site, p)
	}
	e.tell(context.WithoutCancel(ctx), p.Step, host, event.Waited{For: until, Duration: clock.Now().Sub(result.began)})
	return result
}

// startOtherGuests tries each undo in mayRunEarly once. Only those whose guests are locked too stay in that list. After
// any other failure, the undo waits for its usual place in the order, because its guest may need the locked one.
func (q *undoQueue) startOtherGuests(ctx context.Context) {
	var locked []event.Pending
	for _, p := range q.mayRunEarly {
		if !q.mayContinue() {
			return
		}
		result := undoResult{began: q.engine.cfg.Clock.Now()}
		result.stdout, result.err = q.engine.takeBack(ctx, q.site, p)
		switch {
		case isGuestLocked(p, result.err):
			locked = append(locked, p)
		case result.err == nil:
			if err := q.engine.recordUndo(ctx, q.site, p, result); err == nil {
				q.ranEarly = append(q.ranEarly, p)
			}
		}
	}
	q.mayRunEarly = locked
}

// runUndoCommand runs c, the command of the pending undo p, and makes that translation if it is needed.
func (e *Engine) runUndoCommand(
	ctx context.Context, site *inventory.Site, p event.Pending, conn transport.Conn, c transport.Command,
) (transport.Result, error) {
	result, err := conn.Run(ctx, c)
	if err != nil || result.Exit == 0 {
		return result, err
	}
	lockMessage := p.Undo.UnreportedLock(result.Stderr)
	if lockMessage == "" {
		return result, err
	}
	if !e.isBackupRunning(ctx, site, p.Undo.Host) {
		// There is nothing to wait for. A second try succeeds if the backup has just ended, and fails if the lock is stale.
		return conn.Run(ctx, c)
	}

	// Do what a current script does: tell the user why the guest is still down, and ask to be repeated.
	if toStart := p.Undo.Guest; toStart != nil {
		failedStart := gueststart.Report{Guest: toStart.Guest, Cause: lockMessage}
		e.reportStart(p.Step, p.Undo.Host, failedStart)
	}
	result.Exit = gueststart.LockedExit
	return result, nil
}

// isBackupRunning asks a host and then the other nodes of its cluster, because an undo may start a guest on any of them.
func (e *Engine) isBackupRunning(ctx context.Context, site *inventory.Site, name string) bool {
	nodes := []string{name}
	host, _ := site.Host(name)
	if cluster, ok := site.Cluster(host.Cluster); ok {
		nodes = lists.AppendNew(nodes, cluster.Nodes...)
	}
	return slices.ContainsFunc(nodes, func(node string) bool {
		link, err := e.links.get(ctx, site, node)
		if err != nil {
			return false
		}
		_, conn := link.conns()
		uncached := transport.Afresh(ctx)
		result, err := conn.Run(uncached, backupProbe)
		return err == nil && result.Exit == 0
	})
}

// backupProbe succeeds on a node whose list of active tasks has a running backup (vzdump).
var backupProbe = transport.Command{
	Argv:    []string{"grep", "-qsE", `^UPID(:[^:]*){4}:vzdump:[^ ]* [01]$`, "/var/log/pve/tasks/active"},
	Timeout: 30 * time.Second,
}
