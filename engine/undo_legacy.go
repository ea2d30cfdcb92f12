package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Suppose that an undo has to start a guest, while a backup has locked that guest. The undo's script then exits with the status
// gueststart.LockedExit, which tells the engine to repeat the undo later.
//
// A script that an older release of pxrun has stored does not know that status, and just fails. This file translates such a
// failure into LockedExit, so that the rest of the engine can treat old and current scripts alike.

// runUndoCommand runs c, the command of the pending undo p, and makes that translation if it is needed.
func (e *Engine) runUndoCommand(
	ctx context.Context, site *inventory.Site, p event.Pending, conn transport.Conn, c transport.Command,
) (transport.Result, error) {
	if isWrittenByUser := p.Undo.Origin != nil; isWrittenByUser {
		return conn.Run(ctx, c)
	}
	c.Script = gueststart.ShortenLegacyWait(c.Script) // An old script might hold up the other undos for four minutes.
	result, err := conn.Run(ctx, c)
	lockMessage := gueststart.LegacyLock(c.Script, result)
	oldScriptFailedOnLock := err == nil && lockMessage != ""
	if !oldScriptFailedOnLock {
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
		result, err := conn.Run(uncached, gueststart.BackupProbe)
		return err == nil && result.Exit == 0
	})
}
