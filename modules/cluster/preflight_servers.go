package cluster

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// excuseStoppedServers makes warnings of the problems that an unfinished drain has caused. Otherwise the run that would
// start the server again could not be resumed.
func excuseStoppedServers(ctx context.Context, t module.Target, nodes []string, found findings) {
	if !slices.ContainsFunc(found, func(f pve.Finding) bool { return refuses(t, f) && gates.FollowsFromServers(problemOf(f)) }) {
		return
	}
	down := gates.ReadDownForDrains(ctx, t, nodes)
	for i, f := range found {
		if down.Explains(problemOf(f)) {
			found[i].Severity = pve.Warning
			found[i].Saw += ", while the guest that provides this resource is out of service because of a drain"
		}
	}
}
