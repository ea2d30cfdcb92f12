package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// A Lua script that makes a temporary change, such as silencing an alert, registers an undo for it under a key. With that key,
// the script can later update or drop the undo. These calls arrive at the script's target, which implements undo.Keeper here.
//
// Each undo is stored with an undo.Origin, which says where its script is, so that `pxrun release` can find the script again.
// Most scripts belong to a task, or to the task's before or after hook. A script can also be the body of a whole runbook.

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
