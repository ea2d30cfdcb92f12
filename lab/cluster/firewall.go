package cluster

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// KnetPort is corosync's UDP port on link 0. Each further link has the next one.
const KnetPort = 5405

// HasFirewall reports whether any node has ever had a cluster.fw. Until then nothing is filtered.
func (w *World) HasFirewall() bool { return w.hasFirewall.Load() }

// OnFirewall adds a function that hears of the first cluster.fw. It is called with no lock held.
func (w *World) OnFirewall(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.onFirewall = append(w.onFirewall, f)
}

// noteFirewall hears of each changed file in /etc/pve. The caller holds the lock.
func (w *World) noteFirewall(path string) {
	if strings.TrimPrefix(path, "/") == "firewall/cluster.fw" && !w.hasFirewall.Swap(true) {
		for _, f := range w.onFirewall {
			w.clock.AfterFunc(0, f)
		}
	}
}

// Admits reports whether the packet filters at both ends let a new TCP connection through.
func (w *World) Admits(from, to netip.Addr, port int) bool {
	a, b := w.filtering(from, to)
	return a == nil || b == nil || a.Passes(b, machine.Connection(from, to, port))
}

// admitsKnet is Admits for a link of corosync. Both ends send, from the port to which they send. So connection tracking
// takes what comes in for the answer to what went out, and rules for incoming packets matter only where nothing gets out.
func (w *World) admitsKnet(from, to netip.Addr, link int) bool {
	a, b := w.filtering(from, to)
	if a == nil || b == nil {
		return true
	}
	there, back := machine.Datagram(from, to, KnetPort+link), machine.Datagram(to, from, KnetPort+link)
	return a.Judge(true, there) == machine.Accept && b.Judge(true, back) == machine.Accept ||
		a.Passes(b, there) || b.Passes(a, back)
}

func (w *World) filtering(from, to netip.Addr) (a, b *machine.Machine) {
	if !w.HasFirewall() {
		return nil, nil
	}
	return w.find(from.String()), w.find(to.String())
}

// Guests are the paths of the configurations of the node's guests below /etc/pve, by their IDs.
func (n *Node) Guests() map[int]string {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	paths := map[int]string{}
	if !n.pmx.running {
		return paths
	}
	for _, g := range n.pmx.db.guests() {
		if g.node == n.name {
			paths[g.id] = fmt.Sprintf("nodes/%s/%s/%d.conf", g.node, strings.Replace(g.kind, "qemu", "qemu-server", 1), g.id)
		}
	}
	return paths
}
