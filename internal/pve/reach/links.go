package reach

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

// This file measures and judges corosync's links for preflight, corosync_link and network_check, which choose the limits.

// LinkProbes returns, by host, a probe of each link to each other node. links gives the addresses of the i-th node by link number,
// and the zero address for a link that is not measured.
func LinkProbes(states []pve.NodeState, links func(i int) []netip.Addr) map[string][]Probe {
	probes := map[string][]Probe{}
	for i, from := range states {
		for j, to := range states {
			own, peer := links(i), links(j)
			for n := range min(len(own), len(peer)) {
				if i != j && own[n].IsValid() && peer[n].IsValid() {
					iface, _ := pve.InterfaceOf(from.Interfaces, own[n])
					way := pve.LinkPair{From: from.Host, To: to.Host, Link: n}
					probes[from.Host] = append(probes[from.Host], Probe{From: own[n], To: peer[n], Ping: true, Size: iface.MTU, Way: way})
				}
			}
		}
	}
	return probes
}

// LinkLimits are the round trips at which a link gets a warning and fails, and the percentage of packets that it may lose.
type LinkLimits struct {
	WarnRTT, FailRTT time.Duration
	MaxLoss          float64
}

// The Subjects of those LinkFindings that depend on a limit.
const (
	Slow       = "slow"
	Lossy      = "lossy"
	Fragmented = "fragmented"
)

// LinkFindings judges the results of LinkProbes. A problem is named after the node that most ways with that fault involve.
func LinkFindings(results []Result, limits LinkLimits) (found []pve.Finding) {
	isSilent := func(r Result) bool { return r.Ping && r.Answer == "" }
	isSlow := func(r Result) bool { return r.Trips.Timed && r.Trips.Average >= min(limits.WarnRTT, limits.FailRTT) }
	isLossy := func(r Result) bool { return r.Trips.Timed && r.Trips.Lost() > limits.MaxLoss }
	isFragmented := func(r Result) bool { return r.TooBig && r.Answer != "" }
	ways := func(has func(Result) bool) []pve.LinkPair {
		return lists.Map(lists.Filter(results, has), func(r Result) pve.LinkPair { return r.Way })
	}
	silent, fragmented, poor := ways(isSilent), ways(isFragmented), ways(func(r Result) bool { return isSlow(r) || isLossy(r) })
	for _, r := range results {
		add := func(f pve.Finding) {
			f.Node, f.Severity = r.Way.From, cmp.Or(f.Severity, pve.Critical)
			f.Look = cmp.Or(f.Look, fmt.Sprintf("ping -c 5 -I %s %[2]s; ip neigh show to %[2]s; corosync-cmapctl -m stats", r.From, r.To))
			found = append(found, f)
		}
		if isFragmented(r) {
			add(pve.Finding{
				Check: "mtu", Subject: Fragmented, Fault: r.Way.Problem(fragmented, pve.MTUProblem),
				Saw:  fmt.Sprintf("packets of %d bytes cannot be sent from %s to %s without fragmentation (%s)", r.Size, r.From, r.To, r.Way),
				Want: "a network path that carries packets of this size", Look: fmt.Sprintf("ping -M do -s %d -I %s %s", r.Payload(), r.From, r.To),
				Remedy: "set the same MTU on the switch ports and interfaces of this network",
			})
		}
		switch {
		case isSilent(r):
			add(pve.Finding{
				Check: "links", Fault: r.Way.Problem(silent, pve.LinkProblem),
				Saw:  fmt.Sprintf("%s on link %d (%s) is unreachable from %s: %s", r.Way.To, r.Way.Link, r.To, r.From, r.Silence()),
				Want: "all nodes reach each other on every link", Remedy: r.Cure(),
			})
			continue
		case r.Ping && !r.Trips.Timed:
			add(pve.Finding{Severity: pve.Warning, Check: "rtt", Fault: pve.LinkSetupProblem(r.Way.To, fmt.Sprint("unmeasured", r.Way.Link)), Saw: r.Unmeasured(r.Way.Link)})
		case isSlow(r):
			f := r.Way.SlowFinding(poor, r.Trips.Average, limits.FailRTT)
			f.Check, f.Subject, f.Look = "rtt", Slow, ""
			add(f)
		}
		if isLossy(r) {
			add(pve.Finding{
				Check: "rtt", Subject: Lossy, Fault: r.Way.SlowProblem(poor, r.Trips.Average),
				Saw:  fmt.Sprintf("%d of %d packets to %s on link %d (%s) were lost", r.Trips.Sent-r.Trips.Received, r.Trips.Sent, r.Way.To, r.Way.Link, r.To),
				Want: fmt.Sprintf("at most %g%%: corosync is sensitive to packet loss", limits.MaxLoss), Remedy: "check for a faulty cable or port, or an overloaded link",
			})
		}
	}
	return found
}
