package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/prose"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// undos registers, runs and drops the undos of one run.
type undos struct {
	*undoLog
	r *run
	// hooked has the tasks of hooks that are complete. The log's mutex guards it.
	hooked map[event.Owed]bool
}

// inherited are the temporary changes that were in place before this process.
func (e *Engine) inherited() []pendingUndo {
	var all []pendingUndo
	add := func(p event.Pending) {
		if !slices.ContainsFunc(all, func(q pendingUndo) bool { return q.Run == p.Run && q.ID == p.ID && q.Undo.Host == p.Undo.Host }) {
			all = append(all, pendingUndo{Pending: p})
		}
	}
	if e.cfg.Past != nil {
		for _, p := range e.cfg.Past.Pending {
			add(p)
		}
	}
	for _, p := range e.cfg.Pending {
		add(p)
	}
	return all
}

// recordChange notes that a change is about to be made. A temporary change becomes a pending undo. After any other
// change, the host is no longer in the state that the earlier temporary changes found.
func (u *undos) recordChange(n *node, c module.Change) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.changeCounter++
	if !c.Prepares {
		u.lastWork[c.Host] = u.changeCounter
	}
	if n.block != nil && !n.yields() && !c.Prepares {
		u.lastBlockWork[c.Host] = u.changeCounter
	}
	if n.task.Before != nil && c.Hook == "" {
		u.lastChangeOfTask[event.Owed{Step: n.task.Path, Host: c.Host}] = u.changeCounter
	}
	if c.Undo == nil {
		u.lastIrreversible[c.Host] = u.changeCounter
		return
	}
	if u.isRegistered(n, c) {
		return
	}
	u.pending = slices.DeleteFunc(u.pending, func(p pendingUndo) bool { // an attempt before this one has made the same
		return p.changeNumber == 0 && p.Run == u.r.e.cfg.RunID && p.ID == c.ID && p.Undo.Host == c.Undo.Host
	})
	u.pending = append(u.pending, pendingUndo{
		Pending:      event.Pending{Run: u.r.e.cfg.RunID, Step: n.task.Path, ID: c.ID, Since: u.r.e.cfg.Clock.Now(), Undo: *c.Undo},
		changeNumber: u.changeCounter, changedHost: c.Host, preparesNextChange: c.Prepares, endsWithFailure: c.Interim,
	})
}

// dropReverted drops the undos of the temporary changes that other changes have reverted.
func (u *undos) dropReverted(ctx context.Context, changes []module.Change) error {
	return u.dropWhere(ctx, func(p pendingUndo) bool {
		return slices.ContainsFunc(changes, func(c module.Change) bool { return event.Takes(c, p.Pending) })
	})
}

// dropRevertedEarlier drops the undos of what an earlier process reverted, or was about to revert. The task has just
// been planned for these hosts, and no longer wants the reverting change.
func (u *undos) dropRevertedEarlier(ctx context.Context, n *node, hosts []string, wanted []module.Change) error {
	return u.dropWhere(ctx, func(p pendingUndo) bool {
		was := p.Back
		return p.changeNumber == 0 && was != nil && was.Step == n.task.Path && (was.Proved || was.Done) && slices.Contains(hosts, was.Host) &&
			!slices.ContainsFunc(wanted, func(c module.Change) bool { return c.ID == was.ID })
	})
}

// dropWhere drops pending undos without running them, and writes that to the journal.
func (u *undos) dropWhere(ctx context.Context, which func(pendingUndo) bool) error {
	r := u.r
	var err error
	for _, p := range u.removeWhere(which) {
		if p.Run == r.e.cfg.RunID {
			u.endRenewal(p.ID)
		}
		told := r.e.undoneOf(r.b.rb.Site, p.Pending)
		told.ByChange = true
		err = errors.Join(err, r.e.cfg.Bus.Emit(ctx, p.Step, p.Undo.Host, told))
	}
	return err
}

// undoResult is the outcome of an undo's command or function.
type undoResult struct {
	began  time.Time
	stdout string
	err    error
}

// putBackIn runs an undo and records the result. The undo of a script may need the tasks and results of the current run.
func (e *Engine) putBackIn(ctx context.Context, during *run, site *inventory.Site, p event.Pending) error {
	return e.recordUndo(ctx, site, p, e.attemptUndo(ctx, during, site, p))
}

// attemptUndo runs an undo once. during is the current run, or nil.
func (e *Engine) attemptUndo(ctx context.Context, during *run, site *inventory.Site, p event.Pending) undoResult {
	defer e.reportSlowUndo(ctx, p.Step, e.undoneOf(site, p))()
	began := e.cfg.Clock.Now()
	var out string
	var err error
	origin := p.Undo.Origin
	if origin != nil {
		err = e.awaitInstallations(ctx, site, p)
	}
	if origin != nil && err == nil {
		err = e.announceUndo(ctx, site, p)
	}
	switch {
	case err != nil:
	case origin != nil && origin.Kind != undo.Command:
		err = e.runSiteUndo(ctx, during, p)
	default:
		out, err = e.takeBack(ctx, site, p)
	}
	return undoResult{began: began, stdout: out, err: err}
}

// announceUndo writes to the journal that the undo of a hook or script begins. An undo may start a guest, so it normally runs even
// if the journal's disk is full. In a scheduled run, the undo of a lua task must wait, because a takeover would skip that task.
func (e *Engine) announceUndo(ctx context.Context, site *inventory.Site, p event.Pending) error {
	err := e.cfg.Bus.Emit(ctx, p.Step, p.Undo.Host, undo.Started{ID: p.ID, Of: e.undoneOf(site, p).Of})
	origin := p.Undo.Origin
	isOfLuaTask := origin.Task != originOfRunbookScript && origin.Hook == "" && origin.Kind != undo.AfterHook
	if e.cfg.Unattended && isOfLuaTask && !origin.Renewed {
		return err
	}
	return nil
}

// recordUndo writes the result of an undo to the journal, and returns its error.
func (e *Engine) recordUndo(ctx context.Context, site *inventory.Site, p event.Pending, result undoResult) error {
	failed := cause(ctx, result.err)
	told := e.undoneOf(site, p)
	if failed != nil {
		told.Error = failed.Error()
	} else if _, rest, ok := strings.Cut("\n"+result.stdout, "\n"+module.UndoCaveat); ok {
		caveat, _, _ := strings.Cut(rest, "\n")
		told.Summary += prose.IncompleteUndoSuffix
		told.Code = reasons.IncompleteUndo
		e.tell(ctx, p.Step, told.About, event.Warning{Text: p.Undo.Summary + ": " + caveat})
	} else if p.Undo.Guest != nil {
		guest := *p.Undo.Guest
		guest.Took = e.cfg.Clock.Now().Sub(result.began)
		e.failedStarts.update(gueststart.Report{Guest: guest.Guest})
		told.Guest = &guest
	}
	return cmp.Or(failed, e.cfg.Bus.Emit(ctx, p.Step, p.Undo.Host, told))
}

func (e *Engine) undoneOf(site *inventory.Site, p event.Pending) event.UndoDone {
	told := event.UndoDone{ID: p.ID, Summary: p.Undo.Summary, About: p.Undo.Host}
	if node, _, _ := strings.Cut(p.ID, "/"); node != told.About {
		if _, is := site.Host(node); is {
			told.About = node
		}
	}
	if p.Undo.Origin != nil {
		told.About = p.Subject()
	}
	if p.Run != e.cfg.RunID {
		told.Of = p.Run
	}
	return told
}

// revertSafeChanges reverts temporary changes of this run, newest first.
func (u *undos) revertSafeChanges(ctx context.Context, isSafe func(pendingUndo) bool) {
	kept, failing, told := map[string]bool{}, map[string]bool{}, map[string]bool{}
	isSafe = u.unlessEndangering(ctx, isSafe)
	queue := u.newQueue(u.listPending(), isSafe)
	for _, p := range slices.Backward(u.listPending()) {
		if p.Undo.Origin != nil { // see resolveUndos
			continue
		}
		if kept[about(p.Pending)] || failing[about(p.Pending)] && !p.Undo.Apart {
			continue
		}
		if !isSafe(p) || ctx.Err() != nil {
			kept[about(p.Pending)] = p.changeNumber > 0
			continue
		}
		u.reportRevert(ctx, p, told)
		if queue.revert(ctx, p.Pending) != nil {
			failing[about(p.Pending)] = true
		} else {
			u.removeWhere(func(q pendingUndo) bool { return q.changeNumber == p.changeNumber })
		}
	}
}

// unlessEndangering narrows a selection of undos, so that none returns a host to service that endangers guests.
func (u *undos) unlessEndangering(ctx context.Context, selects func(pendingUndo) bool) func(pendingUndo) bool {
	endangers := map[string]bool{}
	return func(p pendingUndo) bool {
		n := u.r.b.byPath(p.Step)
		if selected := selects(p); !selected || n == nil || p.startsGuestInPlace() {
			return selected
		}
		if _, checked := endangers[p.changedHost]; !checked && n.isInRollingBlock() {
			endangers[p.changedHost] = u.r.endangersGuests(ctx, n.block, p.changedHost)
		}
		return !endangers[p.changedHost]
	}
}

func (p pendingUndo) startsGuestInPlace() bool {
	return p.Undo.Guest != nil && p.Undo.Guest.From == p.Undo.Guest.To
}

// isSafeToRevert reports whether this process has made a temporary change, and its host has not changed or failed since.
func (u *undos) isSafeToRevert(p pendingUndo) bool {
	u.mu.Lock()
	unsettled := u.lastIrreversible[p.Undo.Host] < p.changeNumber && u.lastIrreversible[p.changedHost] < p.changeNumber
	safe := p.changeNumber > 0 && (unsettled || u.onlyPrepared(p))
	u.mu.Unlock()
	_, out := u.r.droppedAt(p.Undo.Host)
	_, alsoOut := u.r.droppedAt(p.changedHost)
	return safe && !out && !alsoOut
}

// isUnusedInterim reports whether no work on any host has followed an interim change outside a rolling block.
func (u *undos) isUnusedInterim(p pendingUndo) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, work := range u.lastWork {
		if work > p.changeNumber {
			return false
		}
	}
	n := u.r.b.byPath(p.Step)
	return p.endsWithFailure && n != nil && n.block == nil
}

// reportRevert reports once for each host that its changes are being reverted, since migrating guests back takes time.
func (u *undos) reportRevert(ctx context.Context, p pendingUndo, told map[string]bool) {
	if told[p.changedHost] {
		return
	}
	told[p.changedHost] = true
	u.r.e.tell(ctx, p.Step, p.changedHost, event.Note{Text: "reverting the temporary changes, newest first", Result: true})
}

// onlyPrepared reports whether a temporary change prepared the host for work of a rolling block that has not begun.
// The host is then unchanged, whatever was moved off it. Call it with mu held.
func (u *undos) onlyPrepared(p pendingUndo) bool {
	n := u.r.b.byPath(p.Step)
	worked := u.lastBlockWork[p.changedHost]
	return n != nil && n.block != nil && (n.spec.Serves || p.preparesNextChange) &&
		(worked == 0 || p.endsWithFailure && worked < p.changeNumber)
}

// revertPreparations reverts the preparations of a failed host on which no other work has begun, and reports whether
// the host is back in service. If a revert fails, the changes before it stay in place, unless they are marked Apart.
// On a host whose work has begun, it reverts only the interim changes that no work has followed.
func (u *undos) revertPreparations(ctx context.Context, b *Rolling, host string) (asItWas bool) {
	r := u.r
	_, out := r.droppedAt(host)
	u.mu.Lock()
	spared := u.lastBlockWork[host] > 0
	all := slices.Clone(u.pending)
	// What an earlier process has set is not known well enough to be taken back here: release works it off.
	spared = spared || slices.ContainsFunc(all, func(p pendingUndo) bool { return p.changeNumber == 0 && strings.HasPrefix(p.ID, host+"/") })
	if spared {
		all = slices.DeleteFunc(all, func(p pendingUndo) bool { return !p.endsWithFailure || !u.onlyPrepared(p) })
	}
	u.mu.Unlock()
	if !out || r.stopped() != nil {
		return false
	}
	hasUndos := slices.ContainsFunc(all, func(p pendingUndo) bool { return p.changedHost == host })
	if hasUndos && r.endangersGuests(ctx, b, host) { // The host stays out of service, but its guests must run.
		all = slices.DeleteFunc(all, func(p pendingUndo) bool { return !p.startsGuestInPlace() })
		spared = true
	}
	ctx, stop := r.stopper.waiting(ctx)
	defer stop()
	failing, told := false, map[string]bool{}
	isPreparation := func(p pendingUndo) bool {
		n := r.b.byPath(p.Step)
		inBlock := n != nil && n.block == b
		return inBlock && p.changeNumber > 0 && p.changedHost == host && (n.spec.Serves || p.preparesNextChange)
	}
	queue := u.newQueue(all, isPreparation)
	for _, p := range slices.Backward(all) {
		if failing && !p.Undo.Apart || !isPreparation(p) {
			continue
		}
		r.e.links.forget(everyHost)
		u.reportRevert(ctx, p, told)
		if queue.revert(ctx, p.Pending) != nil {
			failing = true
			continue
		}
		u.removeWhere(func(q pendingUndo) bool { return q.changeNumber == p.changeNumber })
	}
	return !failing && !spared
}

// takeBack runs the command of an undo: on its host, or on another node of the cluster if that does not answer and the command does the
// same there. What cannot be taken back comes with the command for it.
func (e *Engine) takeBack(ctx context.Context, site *inventory.Site, p event.Pending) (stdout string, err error) {
	stdout, err = e.undoOn(ctx, site, p, p.Undo.Host)
	if err == nil || ctx.Err() != nil || isGuestLocked(p, err) {
		return stdout, err
	}
	for _, node := range e.standIns(site, p) {
		if stdout, err := e.undoOn(ctx, site, p, node); err == nil || isGuestLocked(p, err) {
			return stdout, err
		}
	}
	where := p.Undo.Host
	if p.Undo.Anywhere {
		where = "any quorate node"
	}
	switch {
	case p.Undo.ByHand != "":
		return "", fmt.Errorf("%w\n  to revert manually, on %s: %s", err, where, p.Undo.ByHand)
	case p.Undo.Command.Script == "":
		return "", fmt.Errorf("%w\n  to revert manually, on %s: %s", err, where, p.Undo.Command.String())
	}
	return "", err
}

// standIns are the nodes that an undo may be run on in place of its host.
func (e *Engine) standIns(site *inventory.Site, p event.Pending) []string {
	host, ok := site.Host(p.Undo.Host)
	if !ok || !p.Undo.Anywhere {
		return nil
	}
	cluster, ok := site.Cluster(host.Cluster)
	if !ok {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(cluster.Nodes), func(node string) bool { return node == host.Name })
}

func (e *Engine) undoOn(ctx context.Context, site *inventory.Site, p event.Pending, host string) (stdout string, err error) {
	if hasMaskedSecret(p.Undo.Command) {
		return "", errMaskedUndo
	}
	k, err := e.links.get(ctx, site, host)
	if err != nil {
		return "", err
	}
	c := p.Undo.Command
	c.Mutates = true
	c.Sheltered = p.Undo.Origin != nil
	if p.Undo.Origin == nil {
		c.Output = e.listenForStarts(p.Step, host)
	}
	if c.Timeout <= 0 {
		c.Timeout = 2 * time.Minute
	}
	k.mutating()
	_, reads := k.conns()
	res, err := e.runUndoCommand(ctx, site, p, reads, c)
	if err != nil {
		return "", err
	}
	res.Stdout = []byte(gueststart.WithoutReports(string(res.Stdout)))
	err = res.Err(c)
	if exit, ok := errors.AsType[*transport.ExitError](err); ok && c.Script != "" {
		exit.Command = host // the beginning of a script tells nothing that the undo's summary does not
	}
	return res.Out(), err
}

// about is what a temporary change is about: the host that its id begins with, and the run.
func about(p event.Pending) string {
	host, _, _ := strings.Cut(p.ID, "/")
	return p.Run + " " + host
}

// Undo takes back temporary changes that runs left behind, the newest first, each host's own in order. Past one that fails it goes on
// with those of other hosts. It takes the lease like any run: a *LockedError says that another run is at work there. It returns what is
// still in place.
func (e *Engine) Undo(ctx context.Context, site *inventory.Site, pending []event.Pending) ([]event.Pending, error) {
	held, release, err := e.Hold(ctx, site, hostsConcerned(pending))
	if err != nil {
		return pending, err
	}
	defer release()
	var left []event.Pending
	var errs []error
	queue := e.newUndoQueue(site, pending, func() bool { return held.Err() == nil })
	failed := map[string]bool{} // what stands before it of the same thing rests on what could not be taken back
	for _, p := range slices.Backward(pending) {
		drained := slices.ContainsFunc(left, func(q event.Pending) bool { return q.ID == nodestate.DrainID(p.Subject()) }) // by any run
		stillOut := p.Undo.Origin != nil && (drained || failed[p.Run+" "+p.Subject()])
		waits := (failed[about(p)] || stillOut) && !p.Undo.Apart
		if held.Err() != nil || waits { // what is under way when the lease is lost comes to its end
			left = append(left, p)
			continue
		}
		if err := queue.revert(ctx, p); err != nil {
			if p.Undo.Origin == nil || !p.Undo.Origin.Always {
				failed[about(p)] = true
			}
			left = append(left, p)
			errs = append(errs, fmt.Errorf("%s: %s: %w", p.Undo.Host, p.Undo.Summary, err))
		}
	}
	slices.Reverse(left)
	if held.Err() != nil && len(left) > 0 {
		errs = append(errs, context.Cause(held))
	}
	return left, errors.Join(errs...)
}

// hostsConcerned are those whose lease covers temporary changes.
func hostsConcerned(pending []event.Pending) []string {
	var concerned []string
	for _, p := range pending {
		node, _, _ := strings.Cut(p.ID, "/")
		concerned = append(concerned, p.Undo.Host, node, p.Subject())
	}
	return concerned
}
