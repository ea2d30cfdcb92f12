package health

import (
	"context"
	"net/netip"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/reach"
)

// remeasure replaces the round-trip time of links that look slow by the present one: corosync's average stays high for
// up to an hour after an outage. A link that cannot be measured keeps that average.
func (s *Snapshot) remeasure(ctx context.Context, connect Connector) {
	probes, links := map[string][]reach.Probe{}, map[string][]*pve.PeerLink{}
	for _, n := range s.Nodes {
		for i, l := range n.Links {
			if !l.Connected || l.RTT < pve.WarnRTT {
				continue
			}
			from, errFrom := netip.ParseAddr(l.Local)
			to, errTo := netip.ParseAddr(l.Remote)
			if errFrom == nil && errTo == nil {
				probes[n.Host] = append(probes[n.Host], reach.Probe{From: from, To: to, Ping: true})
				links[n.Host] = append(links[n.Host], &n.Links[i])
			}
		}
	}
	measured, _ := reach.Run(ctx, connect, probes, reach.Quick)
	for host, results := range measured {
		for i, r := range results {
			if r.Trips.Timed {
				links[host][i].RTT = r.Trips.Average
			}
		}
	}
}
