package gates

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// A monitor's port, and the first of those that the other daemons take. Where nothing listens, a refused connection
// shows that packets get through.
const (
	monitorPort = 3300
	daemonPort  = 6800
)

// CephNode is a node that has Ceph's daemons, or gets some.
type CephNode struct {
	Name    string
	Addrs   []netip.Addr
	Monitor bool
}

// TryCephPorts refuses if the nodes cannot open new connections to each other in Ceph's networks. Proxmox's firewall
// drops them by default, and spares those that exist: a healthy Ceph then fails only when a daemon starts.
func TryCephPorts(ctx context.Context, t module.Target, nodes []CephNode, public, private []netip.Prefix) (module.Refusals, error) {
	if forecast.Of(t).Will(forecast.Filters | forecast.Rewires) {
		return nil, nil // this is planned again after that task
	}
	results, err := reach.Run(ctx, t.Conn, cephProbes(nodes, public, private), reach.Pace{})
	for _, from := range nodes {
		for _, r := range results[from.Name] {
			i := slices.IndexFunc(r.Ports, func(port int) bool { return r.TCP[port] == reach.Dropped })
			if i < 0 {
				continue
			}
			return module.Refusals{{ // the other pairs would say the same
				Host: from.Name, Gate: "check the Ceph ports", Look: "pve-firewall status; cat /etc/pve/firewall/cluster.fw",
				Saw: fmt.Sprintf("the firewall is on, and packets from %s to TCP port %d of %s get no response, "+
					"so a starting Ceph daemon cannot join the cluster", from.Name, r.Ports[i], r.To),
				Problem: checks.Problem{Check: "ceph_ports", Node: from.Name}.Name(),
				Want:    "TCP ports 3300, 6789 and 6800 to 7300 open between the nodes in Ceph's networks",
				Fix: "apply a firewall task with allow_cluster = true first, " +
					`or add the rule "IN Ceph(ACCEPT) -source NETWORK" for each of Ceph's networks`,
			}}, nil
		}
	}
	return nil, err
}

// cephProbes lists what each node has to try. A node with several addresses in a network is not tried there.
func cephProbes(nodes []CephNode, public, private []netip.Prefix) map[string][]reach.Probe {
	probes := map[string][]reach.Probe{}
	add := func(to CephNode, networks []netip.Prefix, ports ...int) {
		addrs := to.within(networks)
		for _, from := range nodes {
			if from.Name != to.Name && len(addrs) == 1 && len(from.within(networks)) > 0 {
				probes[from.Name] = append(probes[from.Name], reach.Probe{To: addrs[0], Ports: ports})
			}
		}
	}
	for _, to := range nodes {
		if to.Monitor {
			add(to, public, monitorPort, daemonPort)
		} else {
			add(to, public, daemonPort)
		}
		if !slices.Equal(public, private) {
			add(to, private, daemonPort)
		}
	}
	return probes
}

func (n CephNode) within(networks []netip.Prefix) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(n.Addrs), func(a netip.Addr) bool {
		return !slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a) })
	})
}
