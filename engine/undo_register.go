package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/sourcegraph/conc"
)

// An undo reverts a temporary change. This file writes it to the journal before the change is made, so that it survives a
// crash. announce returns only when the event is on disk. There are two sources of undos:
//
//   - A module attaches a command to its Change (registerChangeUndo).
//   - A hook or script of the site registers a command, a Lua function or an after hook (registerScriptUndo). The journal
//     cannot hold the last two, so an undo.Origin names the task, host, item and hook in which the code can be found again.
//
// A script updates or drops its undo by key, through undo.Keeper. If its change expires, like a silence in a monitoring system,
// it can add a function that renews the change periodically until the work has ended.

func (u *undos) registerChangeUndo(ctx context.Context, n *node, c module.Change) error {
	u.mu.Lock()
	known := u.isRegistered(n, c)
	u.mu.Unlock()
	if known {
		return nil
	}
	return u.r.announce(ctx, n, c.Undo.Host, event.UndoRegistered{ID: c.ID, Undo: *c.Undo})
}

// registerScriptUndo records the undo of a hook or script. If the run has that undo already, the undo keeps its place
// in the order. If another run has it, this run takes it over.
func (u *undos) registerScriptUndo(ctx context.Context, n *node, own module.Undo) error {
	if own.Origin.Kind != undo.Command {
		own.Host, own.Command = own.Origin.Host, command{Script: needsNewerVersion}
	}
	id, run := undoID(*own.Origin), u.r.e.cfg.RunID
	same := func(p pendingUndo) bool { return p.ID == id && p.Run == run }
	if slices.ContainsFunc(u.listPending(), same) {
		return nil
	}
	if err := u.r.announce(ctx, n, own.Host, event.UndoRegistered{ID: id, Undo: own}); err != nil {
		return err
	}
	entry := event.Pending{Run: run, Step: n.task.Path, ID: id, Since: u.r.e.cfg.Clock.Now(), Undo: own}
	u.mu.Lock()
	u.changeCounter++                          // A change with a higher number came after this undo.
	if !slices.ContainsFunc(u.pending, same) { // A parallel function of the script may have registered it meanwhile.
		u.pending = append(u.pending, pendingUndo{Pending: entry, changeNumber: u.changeCounter, changedHost: own.Origin.Host})
	}
	u.mu.Unlock()
	sameOfOtherRun := func(p pendingUndo) bool { return p.ID == id && p.Run != run }
	return u.dropWhere(ctx, sameOfOtherRun)
}

// needsNewerVersion is the placeholder command of an undo whose real code is in the site's files. Only an older pxrun
// that does not know undo.Origin runs it. The command fails, so the undo stays pending.
const needsNewerVersion = "echo 'only a newer pxrun can revert this' >&2; exit 1"

// undoID returns a stable ID for a script's undo. The ID must not begin with a host name, because such IDs are treated
// as part of that host's drain.
func undoID(o undo.Origin) string {
	return "script:" + path.Join(o.Host, o.Task, o.Item, o.Hook, cmp.Or(o.Key, string(o.Kind)))
}

// declaredPath returns the path that identifies the task in an undo.Origin.
func (n *node) declaredPath() string { return cmp.Or(n.task.Declared, n.task.Path) }

// originOfRunbookScript is the Origin.Task of a script that is the body of a runbook.
const originOfRunbookScript = ""

// RegisterUndo writes an undo to the journal. If the change expires by itself, it also starts to renew the change.
func (t *target) RegisterUndo(ctx context.Context, req undo.Request) error {
	origin, err := t.originOfNewUndo(req)
	if err != nil {
		return err
	}
	u := module.Undo{Host: req.On, Summary: req.Summary, Command: req.Command, Origin: &origin}
	u.Apart = origin.Always // Apart lets the undo run even if another undo has failed before it.
	if err := t.run.undos.registerScriptUndo(ctx, t.n, u); err != nil {
		return err
	}
	if req.Renew != nil {
		t.run.undos.startRenewal(t.n, origin, req)
	}
	return t.dropDefaultUndo(ctx)
}

func (t *target) originOfNewUndo(req undo.Request) (undo.Origin, error) {
	if t.currentCall() == nil {
		return undo.Origin{}, errors.New("an undo can be registered only while a task makes its changes")
	}
	origin := t.withScriptLocation(req.Origin)
	origin.Renewed = req.Renew != nil
	origin.RecordsStart = true
	origin.Trusted = true // It comes from this machine, and not from a record on the nodes.
	if req.OfRunbook {
		// The runbook's script has created the current task only to register the undo, so the undo does not belong to that task.
		origin.Task = originOfRunbookScript
		return origin, nil
	}
	siteDeclaresTask := t.n.task.Declared != ""
	if origin.Kind == undo.Function && !siteDeclaresTask {
		return undo.Origin{}, errors.New("the site does not declare this task, so pxrun release could not find its script: " +
			"use undo.run, or register the undo in the runbook's own script")
	}
	return origin, nil
}

// dropDefaultUndo drops the undo that a before hook has until it registers its own. That default is to run the after hook.
func (t *target) dropDefaultUndo(ctx context.Context) error {
	id := undoID(t.withScriptLocation(undo.Origin{Kind: undo.AfterHook}))
	return t.run.undos.dropWhere(ctx, func(p pendingUndo) bool { return p.ID == id })
}

// DropUndo discards the script's undo with this key, without running it.
func (t *target) DropUndo(ctx context.Context, key string) error {
	return t.run.undos.dropWhere(ctx, t.isOwnUndo(key))
}

// UpdateUndo gives the script's undo with this key a new record, which holds the saved variables of its Lua function. It writes
// the undo to the journal again, under the same ID and task.
func (t *target) UpdateUndo(ctx context.Context, key, record string) error {
	p, found := t.replaceUndoRecord(key, record)
	if !found {
		return nil
	}
	originalTask := &node{task: &Task{Path: p.Step}} // The event needs only the task's path.
	return t.run.undos.r.announce(ctx, originalTask, p.Undo.Host, event.UndoRegistered{ID: p.ID, Undo: p.Undo})
}

func (t *target) replaceUndoRecord(key, record string) (_ pendingUndo, found bool) {
	u := t.run.undos
	u.mu.Lock()
	defer u.mu.Unlock()
	i := slices.IndexFunc(u.pending, t.isOwnUndo(key))
	if i < 0 {
		return pendingUndo{}, false
	}
	origin := *u.pending[i].Undo.Origin
	origin.Record = record
	u.pending[i].Undo.Origin = &origin
	return u.pending[i], true
}

// undoTextPrefix sets the texts of undos apart from the other outputs of a run.
const undoTextPrefix = "undo "

// SaveUndoText stores a text that an undo needs, and that may be secret, with the run's outputs instead of in the journal.
func (t *target) SaveUndoText(name, text string) error {
	if t.e.cfg.Outputs == nil {
		return errors.New("the undo may contain a secret, and this run cannot store it outside the journal")
	}
	return t.e.cfg.Outputs.SaveOutputs(undoTextPrefix+name, []byte(text))
}

// isOwnUndo selects the undo with a key that the target's script has registered in this run.
func (t *target) isOwnUndo(key string) func(pendingUndo) bool {
	own := undo.Origin{Task: originOfRunbookScript}
	if isInTask := t.currentCall() != nil; isInTask {
		own = t.withScriptLocation(undo.Origin{Key: key})
	}
	return func(p pendingUndo) bool {
		o := p.Undo.Origin
		if o == nil || o.Key != key || o.Task != own.Task || p.Run != t.e.cfg.RunID {
			return false
		}
		// A task's script runs for each host and item, so the key alone does not identify its undo.
		return own.Task == originOfRunbookScript || p.ID == undoID(own)
	}
}

// withScriptLocation adds to o where the script is running now.
func (t *target) withScriptLocation(o undo.Origin) undo.Origin {
	runningHook := t.side // empty outside a hook
	return t.completeOrigin(o, t.Host().Name, runningHook)
}

// completeOrigin adds the current host, task and item, and the given hook, to o.
func (t *target) completeOrigin(o undo.Origin, actingHost string, hook module.Hook) undo.Origin {
	o.Host = t.currentCall().host
	o.Task = t.n.declaredPath()
	o.Item = t.currentCall().item
	o.Hook = string(hook)
	if t.n.isClusterWide() { // Such a task has no host of its own.
		o.Host = actingHost
	}
	return o
}

// startRenewal starts the renewals for an undo of task n, unless they are running. It stores the function that ends them in
// u.renewals, where endRenewal finds it.
func (u *undos) startRenewal(n *node, o undo.Origin, req undo.Request) {
	u.mu.Lock()
	defer u.mu.Unlock()
	id := undoID(o)
	if u.renewals[id] != nil {
		return
	}
	ended := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	var renewing conc.WaitGroup
	renewing.Go(func() { u.renewUntilEnded(ctx, ended, n, o.Host, req) })
	u.renewals[id] = func() {
		defer cancel()
		close(ended)
		// Let a running renewal finish, because a cancelled request could arrive after the undo. If no undo can follow, as
		// after the loss of the lease, there is no reason to wait.
		if !u.mayRevert() {
			cancel()
		}
		renewing.Wait()
	}
}

// renewUntilEnded uses the real time rather than the engine's clock, as does the server on which the change expires.
func (u *undos) renewUntilEnded(ctx context.Context, ended <-chan struct{}, n *node, host string, req undo.Request) {
	for {
		select {
		case <-ended:
			return
		case <-time.After(req.Every):
		}
		if !u.mayRevert() {
			return
		}
		// guard turns a panic into an error, and conceal hides the error text of a sensitive task.
		if err := guard(n.spec.Name, func() error { return n.conceal(req.Renew(ctx)) }); err != nil {
			text := fmt.Sprintf("%s could not renew its temporary change, and will try again: %v", n.task.Name, err)
			u.r.e.tell(ctx, n.task.Path, host, event.Warning{Text: text})
		}
	}
}
