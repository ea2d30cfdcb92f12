package upgrade

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file asks what the shutdown of a cluster does to the other clusters of the site, and to running installations.
// The cluster's own servers are in power_servers.go.

// otherClusterWithin is how long the nodes of a cluster that was stopped just before may take to power off.
const otherClusterWithin = 5 * time.Minute

func stopOfCluster(name string) string { return "stop of the cluster " + name }

func (s *clusterStop) inquiryAbout(t module.Target, node string) gates.Inquiry {
	q := gates.AboutHost(t, node)
	q.Stay = lists.Map(s.guestsWhere(func(g guest.Guest) bool { return g.Node == node && s.runs(g) }), guest.Guest.SID)
	return q
}

// askAboutNodes returns the refusals of all nodes. Clients in a cluster that the same command stops do not count in the plan:
// awaited are the milestones of these clusters.
func (s *clusterStop) askAboutNodes(ctx context.Context, t module.Target) (refusals module.Refusals, awaited []string, waited bool) {
	clusterOf := func(g guest.Guest) string {
		h, _ := t.Site().Host(g.Node)
		return h.Cluster
	}
	stopsToo := func(client guest.Guest) bool { return slices.Contains(t.Situation().OtherClusters, clusterOf(client)) }
	type answer struct {
		gates.Objections
		clients []guest.Guest
		waited  bool
	}
	answers := wait.All(s.up, 64, func(node string) (a answer) {
		q := s.inquiryAbout(t, node)
		hasCompany := len(t.Situation().OtherClusters) > 0
		if !t.Performing() {
			if q.WillBeOff = stopsToo; hasCompany {
				a.clients = lists.Filter(q.Clients(ctx), stopsToo)
			}
			a.Objections = q.Look(ctx)
			return a
		}
		if hasCompany { // Some of their guests stop only after their run has ended.
			q.AwaitClients(ctx, t, stopsToo)
		}
		a.Objections, a.waited, _ = q.Await(ctx, t, otherClusterWithin, gates.BackupWait(t)) // The caller checks ctx.
		a.waited = a.waited || hasCompany
		return a
	})
	for i, a := range answers {
		refusals, waited = append(refusals, a.Refusals(t, s.up[i], stopGate)...), waited || a.waited
		for _, client := range a.clients {
			awaited = lists.AppendNew(awaited, stopOfCluster(clusterOf(client)))
		}
	}
	return refusals, awaited, waited
}

// warnOfOtherClusters is all that an emergency stop can do for them.
func (h *emergencyStop) warnOfOtherClusters(ctx context.Context) {
	for _, node := range h.up {
		for _, v := range h.inquiryAbout(h.t, node).Look(ctx) {
			if ctx.Err() == nil && v.Lasting { // The nodes are going down, so a failed read says nothing.
				h.warnAndContinue(node, v.Saw)
			}
		}
	}
}
