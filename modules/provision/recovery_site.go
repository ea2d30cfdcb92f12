package provision

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/inventory"
)

const stopIdle stopCause = "it neither starts at boot, nor is among running of its node"

// usualState is whether a guest runs according to the node blocks; "" if they do not say.
func (r *recovery) usualState(id int) (state string) {
	for _, name := range r.t.Cluster().Nodes {
		switch host, _ := r.t.Site().Host(name); {
		case host.Node == nil || host.Node.Running == nil:
		case slices.Contains(host.Node.Running, id):
			return stateRunning
		case slices.Contains(host.Node.Guests, id):
			state = stateStopped
		}
	}
	return state
}

// idle reports whether a guest is usually stopped, and nothing asks for its start. Having a task is not enough then: an
// import writes one for every guest.
func (r *recovery) idle(c *candidate, restored *restoration) bool {
	asked := r.Start == "all" || c.State == stateRunning || slices.Contains(r.recoveryArgs.Guests, c.ID)
	return !asked && r.usualState(c.ID) == stateStopped && !config.Bool(restored.after.Next["onboot"])
}

// createAtHome lets a recovery create a guest without a backup on the node whose block lists it: its devices are
// there, and its replication starts there.
func (p *planning) createAtHome() {
	for _, name := range p.nodes {
		host, _ := p.t.Site().Host(name)
		listed := host.Node != nil && slices.Contains(host.Node.Guests, p.ID)
		free := p.Node == "" && p.Clone == 0
		if listed && free && !p.offline(name) && p.t.Selected(name) && depends.InRecovery(p.t) {
			l := *p.lifecycle
			l.Node, p.lifecycle = inventory.NodeRef(name), &l
		}
	}
}

// leaveEjected keeps a recovery from inserting ISO images that were lost with their nodes.
func (p *planning) leaveEjected(g guest.Guest, have guestconf.Config) {
	images := p.want.ISOs(have)
	for _, slot := range slices.Sorted(maps.Keys(images)) {
		if depends.InRecovery(p.t) && p.lacksFile(g.Node, images[slot]).Saw != "" {
			p.want, _ = p.want.Without(slot)
			p.warnOnce(fmt.Sprintf("%s of %s stays empty: upload %s, or remove that image from the task", slot, g, images[slot]))
		}
	}
}
