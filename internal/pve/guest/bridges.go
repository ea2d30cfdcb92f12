package guest

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
)

// listBridges prints NAME/bridge for each Linux bridge, and NAME/brif/PORT for each of its ports, all on one line.
// The bridges of Open vSwitch follow, if the kernel has its datapath.
const listBridges = `sh -c 'cd /sys/class/net && echo */bridge */brif/*; [ ! -e ovs-system ] || ovs-vsctl --timeout=3 show || echo "exit $?"'`

// localPort matches the ports that do not lead off the node: those of guests and their firewalls, and dummies.
var localPort = lazy.Compile(`^((tap|veth|fwln|fwpr)\d+[ip]|dummy)\d+$`)

// parsePrivateBridges returns the bridges without an uplink, each with the node's addresses on it.
func parsePrivateBridges(listing string, links []pve.Interface) map[string][]netip.Addr {
	private := map[string][]netip.Addr{}
	linux, ovs, _ := strings.Cut(listing, "\n")
	for word := range strings.FieldsSeq(linux) {
		if name, isBridge := strings.CutSuffix(word, "/bridge"); isBridge {
			private[name] = nil
		}
		if name, port, isPort := strings.Cut(word, "/brif/"); isPort && !localPort.MatchString(port) {
			delete(private, name)
		}
	}
	bridgeOf := map[string]string{} // of the node's own interfaces on Open vSwitch
	for bridge, ports := range withoutConnected(parseOVSBridges(ovs)) {
		private[bridge] = nil
		for _, port := range ports {
			bridgeOf[port.name] = bridge
		}
	}
	for _, link := range links {
		bridge := cmp.Or(bridgeOf[link.Name], link.Name)
		for _, a := range link.Addrs {
			if known, isPrivate := private[bridge]; isPrivate && a.Addr().IsGlobalUnicast() {
				private[bridge] = append(known, a.Addr())
			}
		}
	}
	return private
}

// checkPrivateBridges keeps a running guest from moving to a bridge that has the same name, but is another network.
func (d *decision) checkPrivateBridges(from, to *Node) {
	if from == nil || d.o.Returning {
		return
	}
	for _, card := range d.g.Cards {
		_, here := from.privateBridges[card.Bridge]
		_, there := to.privateBridges[card.Bridge]
		unlisted := cmp.Or(from.whyUnlisted(card.Bridge), to.whyUnlisted(card.Bridge))
		connected := !here && !there && unlisted == ""
		if connected || card.unplugged || !slices.Contains(to.Interfaces, card.Bridge) {
			continue
		}
		own := strconv.Itoa(d.g.ID) + ":" + card.option
		if slices.Contains(d.o.Ignore, card.option) || slices.Contains(d.o.Ignore, own) {
			continue
		}
		if unlisted != "" {
			r := d.no(StateUnknown, unlisted, "the ports of the bridge", "ovs-vsctl show",
				"repair Open vSwitch. If it works, report the output: "+unread.ReportCommand)
			r.Ignorable, r.Override = true, permit.List("ignore_options", own)
		} else if why := d.bridgeDifference(card.Bridge, from, to); why != "" {
			saw := fmt.Sprintf("a migration would put the guest on another network: the bridge %s %s", card.Bridge, why)
			r := d.no(PrivateBridge, saw, "a bridge that connects the nodes", "ip link show master "+card.Bridge,
				"connect "+card.Bridge+" between the nodes, for example with a VLAN or VXLAN")
			r.MayPass = here != there // one node's port may only be down
			r.Ignorable, r.Override = true, permit.List("ignore_options", own)
		} else if len(from.privateBridges[card.Bridge]) > 0 {
			d.note(PrivateBridge, "the bridge "+card.Bridge+" has no ports: open connections and port forwardings do not move with the guest")
		}
	}
}

// bridgeDifference says why a bridge is another network on the target; "" if nothing shows that. Nodes with the same
// gateway address on a bridge are set up for migration, as in a simple SDN zone.
func (d *decision) bridgeDifference(bridge string, from, to *Node) string {
	gateways, here := from.privateBridges[bridge]
	targetGateways, there := to.privateBridges[bridge]
	switch {
	case !here:
		return "has no ports on " + d.to
	case !there:
		return "has no ports on " + d.g.Node
	case lists.Overlap(gateways, targetGateways):
		return ""
	case len(gateways)+len(targetGateways) > 0:
		return "has no ports, and its gateway address differs between the nodes"
	}
	for _, peer := range d.s.Guests {
		_, runsHere := from.Running[peer.ID]
		_, runsThere := to.Running[peer.ID]
		if (runsHere || runsThere) && peer.ID != d.g.ID && slices.Contains(peer.Bridges, bridge) {
			return "has no ports, and " + peer.String() + " uses it too"
		}
	}
	return ""
}
