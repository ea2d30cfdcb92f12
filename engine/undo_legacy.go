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

// runUndoCommand runs the command of an undo. If an earlier release has stored the command, and a backup keeps it from
// starting a guest, the result gets the exit status of a current command. The undoQueue then waits for the backup.
func (e *Engine) runUndoCommand(
	ctx context.Context, site *inventory.Site, p event.Pending, conn transport.Conn, c transport.Command,
) (transport.Result, error) {
	if isOfSite := p.Undo.Origin != nil; isOfSite {
		return conn.Run(ctx, c)
	}
	c.Script = gueststart.ShortenLegacyWait(c.Script)
	result, err := conn.Run(ctx, c)
	lock := gueststart.LegacyLock(c.Script, result)
	if err != nil || lock == "" {
		return result, err
	}
	if !e.isBackupRunning(ctx, site, p.Undo.Host) {
		return conn.Run(ctx, c) // Either the backup has just ended, or the lock is stale and this attempt fails too.
	}
	if guest := p.Undo.Guest; guest != nil {
		e.reportStart(p.Step, p.Undo.Host, gueststart.Report{Guest: guest.Guest, Cause: lock})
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
		result, err := conn.Run(transport.Afresh(ctx), gueststart.BackupProbe)
		return err == nil && result.Exit == 0
	})
}
