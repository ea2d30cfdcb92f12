package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// pxrun may run inside the cluster that it upgrades: on a node, in a VM or in a container. A reboot of that node, or a
// migration of that container, then ends pxrun's own process. This file detects such a controller when a rolling block
// is planned. The result, a rolling.Own, goes into the simulation of the drains and into a note in the plan.

// locateController finds the node or guest on which pxrun itself runs, and checks whether the run could continue after
// that machine restarts.
func (d drainer) locateController(ctx context.Context, t module.Target, cluster *world, block module.Roll, args blockArgs) rolling.Own {
	own := d.findControllerMachine(cluster)
	h, inBlock := block.Find(own.Node)
	if !inBlock {
		return own
	}
	own.Allow = args.forHost(own.Node).AllowOwn
	work := workOf(h)
	mayBeRebooted := work.Reboot != rolling.No && !work.Manual
	if own.Container || mayBeRebooted {
		if err := t.Outside().CanRestart(ctx); err != nil {
			own.Obstacle = err.Error()
		}
	}
	return own
}

// findControllerMachine returns the node and the guest on which pxrun runs. Both are unset outside the cluster.
func (d drainer) findControllerMachine(cluster *world) rolling.Own {
	var own rolling.Own
	if id := d.ownBootID(); id != "" {
		for _, s := range cluster.states {
			if s.BootID == id {
				own.Node = s.Host
			}
		}
	}
	ids := strings.Fields(strings.ToLower(d.ownMachine()))
	for _, g := range cluster.Site.Guests {
		running, _ := cluster.Site.Runs(g)
		// A copy of the guest may have the same identity, so a running guest replaces an earlier match.
		if infra.IsController(g, ids) && (own.Guest == 0 || running) {
			own.Guest = g.ID
			own.Container = g.Kind == guest.CT
			if own.Container {
				own.Node = g.Node
			}
		}
	}
	return own
}

// announceControllerRestart adds a note to the rolling block's plan if the block may restart the machine on which
// pxrun runs. If that is a container, it also sets c.Restarts, which tells the engine to expect a restart without notice.
func announceControllerRestart(c *module.Course, own rolling.Own, r module.Roll) {
	h, inBlock := r.Find(own.Node)
	canContinueAfterRestart := own.Obstacle == ""
	if !canContinueAfterRestart || !inBlock {
		return
	}
	if own.Container { // HA, or any node's return to service, may migrate the container
		c.Restarts = fmt.Sprintf("ct %d", own.Guest)
	}
	if h.CleanUp || !slices.Contains(c.Order, own.Node) { // the node stays up: it has only a cleanup left, or no work
		return
	}
	var note string
	switch work := workOf(h); {
	case own.Container:
		note = fmt.Sprintf("pxrun runs in %s, which restarts when it migrates. The run continues automatically.", c.Restarts)
	case work.Manual:
		note = fmt.Sprintf("pxrun runs on %s. If you reboot this node, continue with: pxrun resume", own.Node)
	case work.Reboot != rolling.No:
		note = fmt.Sprintf("pxrun runs on %s. If this node reboots, the run continues automatically.", own.Node)
	default:
		return
	}
	c.Showing.Lead = append(c.Showing.Lead, note)
}
