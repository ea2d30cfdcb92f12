package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// A Lua script that makes a temporary change, such as silencing an alert, registers an undo for it. The script reaches the
// engine through undo.Keeper, which this file implements on the script's target.
//
// The script is either part of a task, or the body of the whole runbook. Its undos are identified by an undo.Origin: a key
// from the script, and the place of the script. The target knows that place: t.n is the task, t.currentCall has the host and
// item while the task makes its changes, and t.side names the task's before or after hook if the script is in one.
//
// A runbook's own script registers an undo through a temporary task (req.OfRunbook). It drops and updates undos outside any task.

// RegisterUndo writes an undo to the journal. If the change expires by itself, it also starts to renew the change.
func (t *target) RegisterUndo(ctx context.Context, req undo.Request) error {
	if t.currentCall() == nil {
		return errors.New("an undo can be registered only while a task makes its changes")
	}
	origin := t.completeOrigin(req.Origin, t.Host().Name, t.side)
	origin.Trusted = true // It comes from this machine, and not from a record on the nodes.
	taskWasMadeByScript := t.n.task.Declared == ""
	if req.OfRunbook {
		origin.Task = originOfRunbookScript
	} else if origin.Kind == undo.Function && taskWasMadeByScript {
		return errors.New("the site does not declare this task, so pxrun release could not find its script: " +
			"use undo.run, or register the undo in the runbook's own script")
	}
	// Undos run newest first, and normally stop at one that fails. Apart exempts an undo that must always run.
	u := module.Undo{Host: req.On, Summary: req.Summary, Command: req.Command, Apart: origin.Always, Origin: &origin}
	if err := t.run.undos.registerScriptUndo(ctx, t.n, u); err != nil {
		return err
	}
	if req.Renew != nil {
		t.run.undos.startRenewal(t.n, origin, req)
	}
	// By default, the undo of a before hook is its after hook. An explicit undo replaces that default.
	defaultID := undoID(t.completeOrigin(undo.Origin{Kind: undo.AfterHook}, t.Host().Name, t.side))
	return t.run.undos.dropWhere(ctx, func(p pendingUndo) bool { return p.ID == defaultID })
}

// originOfRunbookScript is the Origin.Task of a script that is the body of a runbook.
const originOfRunbookScript = ""

// DropUndo discards the script's undo with this key, without running it.
func (t *target) DropUndo(ctx context.Context, key string) error {
	return t.run.undos.dropWhere(ctx, t.isOwnUndo(key))
}

// UpdateUndo replaces the record (the saved variables of a Lua function) of the script's undo with this key. It writes the
// undo to the journal again, under the same ID and task.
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
	placeholder := &node{task: &Task{Path: p.Step}} // It gives the event its step.
	return u.r.announce(ctx, placeholder, p.Undo.Host, event.UndoRegistered{ID: p.ID, Undo: p.Undo})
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

// completeOrigin adds the place of the script to o. A cluster-wide task has no host of its own, so it uses the given host,
// on which the script acts.
func (t *target) completeOrigin(o undo.Origin, host string, side module.Hook) undo.Origin {
	o.Host = t.currentCall().host
	o.Task = t.n.declaredPath()
	o.Item = t.currentCall().item
	o.Hook = string(side)
	if t.n.isClusterWide() {
		o.Host = host
	}
	return o
}

// isOwnUndo selects the undo with a key that the target's script has registered in this run.
func (t *target) isOwnUndo(key string) func(pendingUndo) bool {
	own := undo.Origin{Task: originOfRunbookScript}
	if t.currentCall() != nil {
		own = t.completeOrigin(undo.Origin{Key: key}, t.Host().Name, t.side)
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
