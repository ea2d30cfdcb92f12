package members

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/presence"
)

// FindOffline returns those of the unreachable nodes that every quorate node lists as offline.
func FindOffline(ctx context.Context, t module.Target, unreachable []string) []string {
	return presence.FindOffline(ctx, t.Cluster().Nodes, unreachable, t.Conn)
}
