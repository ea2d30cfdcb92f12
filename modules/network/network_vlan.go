package network

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
)

// movePermit is the name in allow that lets the addresses of an interface change their VLAN.
func movePermit(name string) string { return "vlan:" + name }

// judgeMoved refuses to take an address to another VLAN if the proof of the change needs the other nodes there. They
// change one at a time, so the first would be alone and revert. Of any other move it warns.
func (w *rewiring) judgeMoved(m interfaces.MovedAddress) {
	saw := fmt.Sprintf("%s %s", m.Address, m.Move)
	p := module.Diagnosis{
		Want:  "nodes that can still reach each other while pxrun changes them one at a time",
		Allow: movePermit(m.Interface),
	}
	cluster := w.t.Cluster()
	clustered := w.state.LocalConf != nil && len(w.state.LocalConf.Nodes) > 1
	hasPeers := cluster != nil && len(cluster.Nodes) > 1
	links := w.corosyncLinks(m.Address)
	text, _ := w.ceph.Found() // if it cannot be read, the proof still looks at Ceph
	conf := ceph.ParseConf(text)
	ofCeph := slices.Contains(conf.MonHosts, m.Address.String()) || inCephNetwork(conf, m.Address)
	tried, _ := w.sizes()
	switch {
	case !m.Certain():
	case clustered && len(links) > 0:
		p.Saw = fmt.Sprintf("%s, and corosync uses it for link %d", saw, links[0])
		p.Fix = "add the new VLAN with another subnet, move the link with a corosync_link task, then remove the old VLAN; " +
			"the override helps only if the other nodes are reachable in the new VLAN"
	case clustered && ofCeph:
		p.Saw = saw + ", and Ceph uses it"
		p.Fix = "bridge the two VLANs on the switch until all nodes are in the new VLAN, and use the override"
	case hasPeers && slices.Contains(tried, m.Interface):
		p.Saw = saw + ", where it would not reach the nodes that are still in the old VLAN"
		p.Fix = "pause everything that uses this network, and use the override"
	}
	if p.Saw == "" {
		w.t.Warn(w.host, saw+": check that the switch carries this network in the new VLAN")
		return
	}
	w.refuse(p, "cat "+interfaces.Path)
}

// mayBeAlone reports whether the task allows that an interface goes to another VLAN before the other nodes do.
func (w *rewiring) mayBeAlone(name string) bool {
	moves := slices.ContainsFunc(w.Moved(), func(m interfaces.MovedAddress) bool { return m.Interface == name })
	return moves && slices.Contains(w.args.Allow, movePermit(name))
}
