package cluster

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// excuseStoppedServers makes warnings of the problems that an unfinished drain has caused. Otherwise the run that would
// start the server again could not be resumed.
func excuseStoppedServers(ctx context.Context, t module.Target, nodes []string, found []problem) {
	inDoubt := func(p problem) bool {
		return !p.warn && gates.FollowsFromServers(p.named()) && !accept.PolicyOf(t).Allows(p.named())
	}
	if !slices.ContainsFunc(found, inDoubt) {
		return
	}
	down := gates.ReadDownForDrains(ctx, t, nodes)
	for i, p := range found {
		if down.Explains(p.named()) {
			found[i].warn = true
			found[i].saw += ", while the guest that provides this resource is out of service because of a drain"
		}
	}
}
