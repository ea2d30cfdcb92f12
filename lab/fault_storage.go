package lab

import (
	"context"
	"strings"
)

// storagePhases are the points of pvesm, of replication and of backups at which a fault can strike.
var storagePhases = []string{"storage:add", "storage:set", "storage:download", "replication:sync", "backup:run"}

// exportTrouble is a fault of what a host exports; the value names the export.
func exportTrouble(what string) strike {
	return func(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
		undo, err := l.storage.Trouble(h.machine, f.Value, what)
		if err != nil {
			return nil, err
		}
		return func() error { undo(); return nil }, nil
	}
}

// poolTrouble is a fault of a ZFS pool: "tank:degraded".
func poolTrouble(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	pool, what, _ := strings.Cut(f.Value, ":")
	undo, err := l.storage.PoolTrouble(h.spec.Name, pool, what)
	if err != nil {
		return nil, err
	}
	return func() error { undo(); return nil }, nil
}
