package engine

import (
	"cmp"
	"context"
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// An undo reverts a temporary change. This file writes it to the journal before the change is made, so that it survives a
// crash. announce returns only when the event is on disk. There are two sources of undos:
//
//   - A module attaches a command to its Change (registerChangeUndo).
//   - A hook or script of the site registers a command, a Lua function or an after hook (registerScriptUndo). The journal
//     cannot hold the last two, so an undo.Origin names the task, host, item and hook in which the code can be found again.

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
