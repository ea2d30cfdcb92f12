package members

import (
	"context"
	"net/netip"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Network is the intent of a change of the module network: what its node has afterwards.
type Network struct {
	Interfaces, Hosts string // the texts of the two files
	Links             interfaces.Links
	// Names are the addresses that the node's name resolves to.
	Names []netip.Addr
}

// PlannedNetwork is the network that earlier tasks of the plan give a node, if they change it.
func PlannedNetwork(t module.Target, host string) (Network, bool) {
	return forecast.Last[Network](forecast.Of(t).On(host))
}

// NetworkComing says why a plan is a forecast if an earlier task changes a node's network; "" if none does. What the network
// carries cannot be measured until then.
func NetworkComing(t module.Target) string {
	if forecast.Of(t).Will(forecast.Rewires) {
		return "an earlier task changes the network"
	}
	return ""
}

// ForeseeNetwork gives states the interfaces and addresses that earlier tasks of the plan leave them with.
func ForeseeNetwork(t module.Target, states []pve.NodeState) []pve.NodeState {
	for at, s := range states {
		n, planned := PlannedNetwork(t, s.Host)
		if !planned || s.Err != nil {
			continue
		}
		states[at].Interfaces, states[at].HostnameAddrs = nil, n.Names
		for _, l := range n.Links {
			i := pve.Interface{Name: l.Name, MTU: l.MTU, Up: l.Carrier(), Addrs: lists.Map(l.Addrs, interfaces.Address.Prefix)}
			states[at].Interfaces = append(states[at].Interfaces, i)
		}
	}
	return states
}

// NoteIPv6Loss marks a change that disables IPv6 on an interface, if the inventory has an address there for SSH or corosync.
// "all" stands for any interface. So does "default", because a boot creates the bridges after it has applied the settings.
func NoteIPv6Loss(ctx context.Context, t module.Target, c *module.Change, device string) {
	host := t.Host()
	login, _ := netip.ParseAddr(host.Address) // the zero value for a DNS name
	addresses := []netip.Addr{login}
	if host.Node != nil {
		for _, link := range host.Node.Links {
			addresses = lists.AppendNew(addresses, link.Address)
		}
	}
	for _, address := range lists.Filter(addresses, netip.Addr.Is6) {
		if device != "all" && device != "default" {
			r, err := Try(ctx, t, host.Name, transport.Command{Argv: []string{"ip", "addr", "show", "dev", device}})
			if err == nil && !strings.Contains(r.Out(), " "+address.String()+"/") {
				continue
			}
		}
		c.Risk = module.RiskDisruptive
		c.Impact.Warnings = append(c.Impact.Warnings, "without IPv6, pxrun or corosync cannot reach "+host.Name+" at "+address.String())
	}
}
