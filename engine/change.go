package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
)

// change makes one change. The journal gets the change and its undo before the host is touched.
func (r *run) change(ctx context.Context, n *node, writable *target, c module.Change) error {
	shown := n.shownOne(c, r.e.cfg.Secrets)
	leave, err := r.occupy(ctx, n, c)
	if err != nil {
		return err
	}
	defer leave()
	if lost, ok := r.e.lostCommands.Load(c.Host); ok && n.isUserTask() { // As after a kill, only a resume continues there.
		return fmt.Errorf("not started, because an earlier command may still be running: %w", lost.(error))
	}
	if err := r.confirm(ctx, c.Host); err != nil {
		return err
	}
	running := &runningChange{Change: c, r: r, n: n, writable: writable}
	if err := running.registerUndos(ctx); err != nil {
		return err
	}
	if ctx, err = running.recordStart(ctx, shown); err != nil {
		return err
	}
	done, err := running.callModule(ctx)
	if err != nil {
		return running.recordFailure(ctx, done, err)
	}
	return running.recordSuccess(ctx, done)
}

// runningChange is a change while run.change makes it.
type runningChange struct {
	module.Change
	r        *run
	n        *node
	writable *target
	// receipt lets a resume ask the host how a command has ended. It is nil for other changes.
	receipt *replay.Receipt
	// countersBefore are restored if the change fails without touching its host.
	countersBefore hostCounters
}

// registerUndos records how a temporary change is reverted, and the after hook that must follow a before hook.
func (c *runningChange) registerUndos(ctx context.Context) error {
	if c.Undo != nil {
		undo := *c.Undo
		undo.Host = cmp.Or(undo.Host, c.Host)
		c.Undo = &undo
		if err := c.r.undos.registerChangeUndo(ctx, c.n, c.Change); err != nil {
			return err
		}
	}
	return c.r.undos.requireAfterHook(ctx, c.writable, c.Change)
}

// recordStart writes the change to the journal as shown, that is without secrets. The returned context carries the receipt.
func (c *runningChange) recordStart(ctx context.Context, shown module.Change) (context.Context, error) {
	r, n, call := c.r, c.n, c.writable.currentCall()
	c.countersBefore = r.undos.countersOf(c.Host)
	r.undos.recordChange(n, c.Change)
	if !n.onlyWaits(c.Change) {
		r.records[n.index].acted.Store(true)
	}
	r.owe(n, c.Change, false)
	hookDue := n.task.After != nil || c.writable.gateRole(call)&sitegate.Returns != 0
	started := event.ChangeStarted{Change: shown, HookDue: hookDue, Raw: c.Impact.Opaque, Identities: c.writable.identity}
	if call != nil {
		c.receipt = c.newReceipt(call)
		started.Receipt = c.receipt
		ctx = context.WithValue(ctx, receiptKey{}, c.receipt)
		r.fresh.add(n, call.host)
		c.warnOfRepeatedCommand(ctx, call.host)
		if n.isDelegated() {
			started.For = call.host
		}
	}
	return ctx, r.announce(ctx, n, c.Host, started)
}

// callModule calls the change's Apply, and drops the remembered reads that the change may have outdated.
func (c *runningChange) callModule(ctx context.Context) (event.ChangeDone, error) {
	r, n := c.r, c.n
	start := r.e.cfg.Clock.Now()
	c.resetUnchanged()
	over := r.e.links.calm.change()
	if r.b.findings != nil {
		r.b.findings.changesBegun.Add(1)
	}
	err := cause(ctx, guard(n.spec.Name, func() error { return n.conceal(c.writable.applyInScope(ctx, c.Change)) }))
	if err != nil || !c.Setting || c.Action == module.Delete {
		r.e.links.memory.clear()
	}
	over()
	done := event.ChangeDone{ID: c.ID, Duration: r.e.cfg.Clock.Now().Sub(start), Waited: n.onlyWaits(c.Change)}
	done.Unchanged = c.discount(ctx)
	return done, err
}

// recordSuccess writes the end of the change to the journal. An after script also settles the undos of its before script.
func (c *runningChange) recordSuccess(ctx context.Context, done event.ChangeDone) error {
	c.r.owe(c.n, c.Change, true)
	c.writable.saveCommandOutput(ctx)
	c.recordScriptCommand(ctx)
	c.disconnectRestartedGuest()
	if call := c.writable.currentCall(); call != nil && c.Action == module.Create {
		c.r.b.ledger.NoteCreated(call.args)
	}
	c.r.e.tell(ctx, c.n.task.Path, c.Host, done)
	if c.Hook == module.After {
		return c.r.undos.completeAfterHook(ctx, c.writable, c.Host)
	}
	return nil
}

// onlyWaits reports whether a change is a check's wait for what it wants to see.
func (n *node) onlyWaits(c module.Change) bool {
	harmless := c.Imperative && c.Risk == module.RiskNone
	return n.spec.Purpose == module.Check && harmless && c.Hook == ""
}

func (n *node) made(c module.Change) made { return made{c.Host, c.Summary, n.onlyWaits(c)} }
