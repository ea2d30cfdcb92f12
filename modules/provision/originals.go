package provision

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// original is a guest or a node of the past, which must be off before a copy of it runs.
type original struct {
	name string
	from string // the node that listens for it
	ips  []netip.Addr
	macs []string
}

// originalOf has the addresses in some configs of a guest, and that of its host in the inventory.
func originalOf(t module.Target, g guest.Guest, configs ...guestconf.Config) original {
	o := original{name: g.String(), from: g.Node}
	for _, c := range configs {
		ips, macs := c.Addresses()
		o.ips, o.macs = append(o.ips, ips...), append(o.macs, macs...)
	}
	for _, h := range t.Site().Hosts {
		if ip, err := netip.ParseAddr(h.Address); err == nil && h.Guest != nil && h.Guest.ID == g.ID && h.Guest.Cluster == t.Cluster().Name {
			o.ips = append(o.ips, ip)
		}
	}
	slices.SortFunc(o.ips, netip.Addr.Compare)
	o.ips = slices.Compact(o.ips)
	return o
}

// probedAtOnce bounds the processes that probe on a node.
const probedAtOnce = 64

// learned prints the MAC addresses from which the node's bridges have seen frames in the last minutes.
var learned = transport.Command{Script: `if command -v bridge >/dev/null; then bridge fdb show; fi`, Timeout: questionWait}

// stillAlive refuses the originals that give a sign of life, except at the reused addresses.
func stillAlive(ctx context.Context, t module.Target, all []original, reused []string) error {
	var alive module.Refusals
	refuse := func(o original, address, saw, look string) {
		if !slices.ContainsFunc(reused, func(r string) bool { return strings.EqualFold(r, address) }) {
			alive = append(alive, &module.Refusal{
				Host: o.from, Gate: "no copy runs beside " + o.name, Saw: address + " " + saw, Want: "an original that is off", Look: look,
				Fix:      "switch it off. A node remembers an answer for a minute, and a MAC address for five",
				Override: fmt.Sprintf("reused_addresses = [%q], if another machine has that address now", address),
			})
		}
	}
	for some := range slices.Chunk(all, probedAtOnce) {
		probes, seen := map[string][]reach.Probe{}, map[string]string{}
		for _, o := range some {
			for _, ip := range o.ips {
				probes[o.from] = append(probes[o.from], reach.Probe{To: ip, Ping: true})
			}
		}
		results, err := reach.Run(ctx, t.Conn, probes, reach.Quick)
		if err != nil {
			return err
		}
		for _, o := range some {
			for _, r := range results[o.from] {
				if r.Answer != "" && slices.Contains(o.ips, r.To) {
					refuse(o, r.To.String(), "answers "+r.Answer, fmt.Sprintf("ping -c 3 %s; ip neigh show to %[1]s", r.To))
				}
			}
			if _, asked := seen[o.from]; !asked && len(o.macs) > 0 {
				r, err := runOn(ctx, t, o.from, learned)
				if seen[o.from] = "\n" + string(r.Stdout); err != nil {
					return err
				}
			}
			for _, mac := range slices.Compact(slices.Sorted(slices.Values(o.macs))) {
				if strings.Contains(seen[o.from], "\n"+mac+" ") {
					refuse(o, mac, "sends frames", "bridge fdb show | grep "+mac)
				}
			}
		}
	}
	if len(alive) > 0 {
		return alive
	}
	return nil
}
