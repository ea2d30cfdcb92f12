package gates

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// CephOf takes what another reader has seen of a Ceph that answers. The map may be nil.
func CephOf(s *ceph.Status, m *ceph.OSDMap, conf *ceph.Conf) *CephFacts {
	c := &CephFacts{Status: s, Map: cmp.Or(m, &ceph.OSDMap{}), Mons: slices.Clone(s.QuorumNames)}
	if conf != nil && len(c.Mons) < s.MonMap.NumMons {
		c.Mons = lists.AppendNew(c.Mons, conf.Daemons("mon")...)
	}
	c.OSDs = c.Map.OSDsByNode()
	return c
}

// outage is what Ceph lacks, apart from the daemons of the nodes that the run is working on.
type outage struct {
	osds, mons faults
	// lost are the problems that explain missing copies.
	lost []checks.Problem
	// working says that the run is working on other nodes.
	working bool
	// repairOn is the node that is judged, if Ceph misses one of its OSDs.
	repairOn string
}

func (f Facts) outage(o Options) outage {
	c, away, absent := f.Ceph, f.namesIn(o.Away), f.Absent(o.Away)
	out := outage{working: len(away) > 0}
	on := func(node string, p checks.Problem) checks.Problem {
		p.Causes = ifOffline(absent[node])
		p.Repairable = node != "" && node == f.own()
		return p
	}
	for _, osd := range c.Map.OSDs {
		node := osd.Node()
		if osd.Up || slices.Contains(away, node) {
			continue
		}
		p := on(node, ceph.OSDProblem(osd.ID))
		// Nodes that the run is working on explain missing copies better than an OSD that is out.
		missed := osd.In || (!out.working && c.Status.Clean() != "" && c.Status.Misses(c.Map, osd))
		if missed && p.Repairable {
			p.RepairOn, out.repairOn = f.Node, f.Node
		}
		switch {
		case missed && node != "" && absent[node].Check == "":
			state, _ := ceph.StateOfOSD(c.osdStates[node], osd.ID)
			d := osd.Diagnose(node, state)
			out.osds.add(p, "OSD_DOWN: "+d.Saw).fix = d.Fix
		case osd.In:
			out.osds.add(p, fmt.Sprintf("OSD_DOWN: osd.%d is down", osd.ID)).fix = "bring the OSD back online"
		}
		if missed || len(p.Causes) > 0 { // the other nodes may be too few to replace those that are out
			out.lost = append(out.lost, p)
		}
	}
	for _, name := range c.Mons {
		if !c.Status.InQuorum(name) && !slices.Contains(away, name) {
			p := on(name, ceph.MonProblem(name))
			out.mons.add(p, "MON_DOWN: monitor "+name+" is not in quorum").fix = "bring the monitor back online"
		}
	}
	return out
}

// byTheRun reports whether the nodes that the run is working on explain all missing copies.
func (out outage) byTheRun() bool { return out.working && len(out.lost) == 0 }

// explain makes a problem a consequence of the outage.
func (out outage) explain(p checks.Problem) checks.Problem {
	p.Parts = out.lost
	p.RepairOn = out.repairOn
	// The daemons of other nodes are problems of their own.
	p.Repairable = slices.ContainsFunc(slices.Concat(out.osds, out.mons), func(f fault) bool { return f.problem.Repairable })
	return p
}

// unclean is the fault of the placement groups, if they have one.
func (out outage) unclean(s *ceph.Status) (bad faults) {
	switch {
	case s.Clean() == "":
	case s.Serving() != "":
		bad.add(ceph.UnavailableProblem(), s.Clean())
	case !out.byTheRun():
		p := out.explain(checks.Problem{Check: "ceph_recovery"})
		if !out.working && slices.ContainsFunc(s.PGs.States, ceph.PGState.Recovers) {
			p.Parts = nil // an accepted outage must not cut short the recovery of the node before
		}
		if !s.OnlyLacksCopies() {
			p.RepairOn = ""
		}
		bad.add(p, s.Clean())
	}
	return bad
}

// complaints are the health checks that count. Flags have their own gate, and daemons that are down their own faults.
func (out outage) complaints(c *CephFacts) (bad faults) {
	skipped := []string{ceph.OSDFlagsCheck, ceph.ClusterFlagsCheck}
	if out.working || len(out.mons) > 0 {
		skipped = append(skipped, "MON_DOWN")
	}
	if out.working || len(out.osds) > 0 {
		skipped = append(skipped, "OSD_DOWN")
	}
	if out.byTheRun() {
		skipped = append(skipped, ofAbsence...)
	}
	for _, complaint := range c.Status.Unmuted() {
		if complaint.Harmless() || slices.Contains(skipped, complaint.Check) {
			continue
		}
		stays := slices.Contains(ofSettings, complaint.Check)
		for _, p := range c.Status.Problems(complaint.Check, c.Map, c.Mons) {
			if slices.Contains(ofOutage, complaint.Check) {
				p = out.explain(p)
			}
			bad = append(bad, fault{problem: p, saw: complaint.String(), fix: "fix the problem that Ceph reports", lasting: stays})
		}
	}
	return bad
}

// CephHealth judges a Ceph that answers.
func (f Facts) CephHealth(o Options) Verdict {
	const want = "Ceph healthy except for harmless warnings, every placement group active and clean, " +
		"all monitors in quorum, an active manager"
	s, out := f.Ceph.Status, f.outage(o)
	bad := slices.Concat(out.osds, out.mons, out.complaints(f.Ceph), out.unclean(s))
	if len(f.Ceph.Mons) < s.MonMap.NumMons && !out.working {
		bad.add(checks.Problem{}, fmt.Sprintf("%d of %d monitors are in quorum", len(s.QuorumNames), s.MonMap.NumMons))
	}
	if !s.Mgr.Available {
		bad.add(ceph.UnavailableProblem(), "no manager is active")
	}
	if len(bad) > 0 {
		return bad.closing(Ceph, want, "ceph -s; ceph health detail", "wait until Ceph has recovered")
	}
	quorum := strings.Join(s.QuorumNames, ", ")
	return open(Ceph, fmt.Sprintf("%s, %d placement groups, monitors in quorum: %s", s.Health.Status, s.PGs.Total, quorum), want)
}
