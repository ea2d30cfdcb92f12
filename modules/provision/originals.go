package provision

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// original is a guest or a node of the past, which must be off before a copy of it runs.
type original struct {
	name  string
	guest int    // 0 for a node
	from  string // the node that listens for it
	ips   []netip.Addr
	macs  []string
}

// originalOf has the addresses in some configs of a guest, and that of its host in the inventory.
func originalOf(t module.Target, g guest.Guest, configs ...guestconf.Config) original {
	o := original{name: g.String(), guest: g.ID, from: g.Node}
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

// heard is what one node has noticed of the machines around it.
type heard struct {
	answers []reach.Result
	macs    map[string]bool // that its bridges have learned
}

// stillAlive refuses the originals that give a sign of life, except at the reused addresses.
func stillAlive(ctx context.Context, t module.Target, all []original, reused []string) error {
	var alive module.Refusals
	for some := range slices.Chunk(all, probedAtOnce) {
		byNode, err := listen(ctx, t, some)
		if err != nil {
			return err
		}
		for _, o := range some {
			alive = append(alive, o.signsOfLife(byNode[o.from], reused)...)
		}
	}
	if len(alive) > 0 {
		return alive
	}
	return nil
}

// listen has the nodes probe the addresses of their originals, and then read their bridges.
func listen(ctx context.Context, t module.Target, all []original) (map[string]heard, error) {
	probes := map[string][]reach.Probe{}
	for _, o := range all {
		for _, ip := range o.ips {
			probes[o.from] = append(probes[o.from], reach.Probe{To: ip, Ping: true})
		}
	}
	answers, err := reach.Run(ctx, t.Conn, probes, reach.Quick)
	if err != nil {
		return nil, err
	}
	byNode := map[string]heard{}
	for _, o := range all {
		h := byNode[o.from]
		h.answers = answers[o.from]
		if h.macs == nil && len(o.macs) > 0 {
			r, err := runOn(ctx, t, o.from, learned)
			if err != nil {
				return nil, err
			}
			h.macs = parseLearned(string(r.Stdout))
		}
		byNode[o.from] = h
	}
	return byNode, nil
}

func parseLearned(table string) map[string]bool {
	macs := map[string]bool{}
	for line := range strings.Lines(table) {
		mac, _, _ := strings.Cut(line, " ")
		macs[mac] = true
	}
	return macs
}

// signsOfLife has a refusal for each address of the original that its node has heard from, unless that is reused.
func (o original) signsOfLife(h heard, reused []string) (alive module.Refusals) {
	refuse := func(address, saw, look string) {
		if slices.ContainsFunc(reused, func(r string) bool { return strings.EqualFold(r, address) }) {
			return
		}
		alive = append(alive, module.WithOverride(&module.Refusal{
			Host: o.from,
			Gate: o.name + " must not still be running",
			Saw:  address + " " + saw,
			Want: "an original guest that is powered off",
			Look: look,
			Fix:  "power off the original guest, then wait before you try again. A node caches a response for one minute and a MAC address for five minutes",
		}, permit.List("reused_addresses", address).Then(", if another host has that address now")))
	}
	for _, r := range h.answers {
		if r.Answer != "" && slices.Contains(o.ips, r.To) {
			refuse(r.To.String(), "answers "+r.Answer, fmt.Sprintf("ping -c 3 %s; ip neigh show to %[1]s", r.To))
		}
	}
	for _, mac := range lists.SortedSet(o.macs) {
		if h.macs[mac] {
			refuse(mac, "sends network traffic", "bridge fdb show | grep "+mac)
		}
	}
	return alive
}
