package ceph

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// doneIfOpen is done for changes that may start daemons: it refuses them if the firewall keeps the daemons apart.
func (w *world) doneIfOpen(ctx context.Context, t module.Target, changes []module.Change, n *networks) ([]module.Change, error) {
	if !w.Firewall || len(changes) == 0 || len(w.refusals) > 0 || len(w.errs) > 0 {
		return w.done(t, changes)
	}
	var nodes []gates.CephNode
	for _, host := range w.nodes {
		if w.states[host].Err != nil || len(w.local[host].Daemons) == 0 && !w.will.mons[host] && w.will.osds[host] == 0 {
			continue
		}
		_, monitor := w.monOn(host)
		node := gates.CephNode{Name: host, Monitor: monitor || w.will.mons[host]}
		for _, network := range slices.Compact(slices.Concat(w.public(n), w.private(n))) {
			node.Addrs = append(node.Addrs, w.addressIn(host, network)...)
		}
		nodes = append(nodes, node)
	}
	var err error
	if w.refusals, err = gates.TryCephPorts(ctx, t, nodes, w.public(n), w.private(n)); err != nil {
		return nil, err
	}
	return w.done(t, changes)
}
