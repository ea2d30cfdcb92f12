package upgrade

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// A run can skip nodes that are powered off (package offline). The engine only knows which hosts it cannot reach.
// Through the methods below, it asks the modules drain and release which of those hosts the cluster also sees as
// offline, and which nodes the user allows to be down.

var (
	_ offline.Finder = drainArgs{}
	_ offline.Finder = releaseArgs{}
)

// FindOffline implements offline.Finder.
func (drainArgs) FindOffline(ctx context.Context, t module.Target, unreachable []string) []string {
	return members.FindOffline(ctx, t, unreachable)
}

// FindOffline implements offline.Finder.
func (releaseArgs) FindOffline(ctx context.Context, t module.Target, unreachable []string) []string {
	return members.FindOffline(ctx, t, unreachable)
}
