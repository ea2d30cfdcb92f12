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

// An undo reverts a temporary change. It is written to the journal before the change, so that it survives a crash. A module
// attaches its undo to a Change (registerChangeUndo). A site's script registers its undos through undo.Keeper, which this
// file implements. Such an undo may be a Lua function or a hook, which the journal cannot hold. Its undo.Origin therefore
// names the task, host, item and hook in which the code can be found again.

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

// completeOrigin fills in the task, host, item and hook that register an undo. host is the host that the script or
// hook acts on.
func (t *target) completeOrigin(o undo.Origin, host string, side module.Hook) undo.Origin {
	o.Host = t.asked.host
	o.Task = t.n.declaredPath()
	o.Item = t.asked.item
	o.Hook = string(side)
	if t.n.whole() {
		o.Host = host
	}
	return o
}

// RegisterUndo implements undo.Keeper.
func (t *target) RegisterUndo(ctx context.Context, req undo.Request) error {
	if t.asked == nil {
		return errors.New("an undo can be registered only while a task makes its changes")
	}
	origin := t.completeOrigin(req.Origin, t.Host().Name, t.side)
	origin.Trusted = true
	if req.OfRunbook {
		origin.Task = ""
	} else if origin.Kind == undo.Function && t.n.task.Declared == "" {
		return errors.New("the site does not declare this task, so pxrun release could not find its script: " +
			"use undo.run, or register the undo in the runbook's own script")
	}
	u := module.Undo{Host: req.On, Summary: req.Summary, Command: req.Command, Apart: origin.Always, Origin: &origin}
	if err := t.run.undos.registerScriptUndo(ctx, t.n, u); err != nil {
		return err
	}
	if req.Renew != nil {
		t.run.undos.startRenewal(t.n, origin, req)
	}
	// The hook has registered its own undo, so its matching after hook is no longer needed as an undo.
	counterpart := undoID(t.completeOrigin(undo.Origin{Kind: undo.AfterHook}, t.Host().Name, t.side))
	return t.run.undos.dropWhere(ctx, func(p pendingUndo) bool { return p.ID == counterpart })
}

// DropUndo implements undo.Keeper.
func (t *target) DropUndo(ctx context.Context, key string) error {
	return t.run.undos.dropWhere(ctx, t.isOwnUndo(key))
}

// UpdateUndo implements undo.Keeper.
func (t *target) UpdateUndo(ctx context.Context, key, record string) error {
	u := t.run.undos
	u.mu.Lock()
	i := slices.IndexFunc(u.pending, t.isOwnUndo(key))
	if i < 0 {
		u.mu.Unlock()
		return nil
	}
	origin := *u.pending[i].Undo.Origin
	origin.Record = record
	u.pending[i].Undo.Origin = &origin
	p := u.pending[i]
	u.mu.Unlock()
	return u.r.announce(ctx, &node{task: &Task{Path: p.Step}}, p.Undo.Host, event.UndoRegistered{ID: p.ID, Undo: p.Undo})
}

// undoTextPrefix sets the texts of undos apart from the other outputs of a run.
const undoTextPrefix = "undo "

// SaveUndoText implements undo.Keeper.
func (t *target) SaveUndoText(name, text string) error {
	if t.e.cfg.Outputs == nil {
		return errors.New("the undo may contain a secret, and this run cannot store it outside the journal")
	}
	return t.e.cfg.Outputs.SaveOutputs(undoTextPrefix+name, []byte(text))
}

// isOwnUndo selects the undo with a key that the target's script has registered in this run.
func (t *target) isOwnUndo(key string) func(pendingUndo) bool {
	var own undo.Origin // that of a runbook's script has no task
	if t.asked != nil {
		own = t.completeOrigin(undo.Origin{Key: key}, t.Host().Name, t.side)
	}
	return func(p pendingUndo) bool {
		o := p.Undo.Origin
		if o == nil || o.Key != key || o.Task != own.Task || p.Run != t.e.cfg.RunID {
			return false
		}
		return own.Task == "" || p.ID == undoID(own)
	}
}

// registerChangeUndo writes the undo of a change to the journal.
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
	u.changeCounter++
	if !slices.ContainsFunc(u.pending, same) { // a parallel function may have been quicker
		u.pending = append(u.pending, pendingUndo{Pending: entry, begun: u.changeCounter, on: own.Origin.Host})
	}
	u.mu.Unlock()
	return u.dropWhere(ctx, func(p pendingUndo) bool { return p.ID == id && p.Run != run })
}

// startRenewal keeps a change that expires by itself alive until endRenewal. It uses the real time, as does the server
// on which the change expires.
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
	renewing.Go(func() {
		for {
			select {
			case <-ended:
				return
			case <-time.After(req.Every):
			}
			if !u.mayRevert() {
				return
			}
			if err := guard(n.spec.Name, func() error { return n.conceal(req.Renew(ctx)) }); err != nil {
				text := fmt.Sprintf("%s could not renew its temporary change, and will try again: %v", n.task.Name, err)
				u.r.e.tell(ctx, n.task.Path, o.Host, event.Warning{Text: text})
			}
		}
	})
	u.renewals[id] = func() {
		defer cancel()
		close(ended)
		if !u.mayRevert() {
			cancel()
		}
		renewing.Wait() // let a running renewal finish, because a cancelled request could arrive after the undo
	}
}
