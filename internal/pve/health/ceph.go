package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// causeCeph is the cause of what does not work because Ceph does not serve.
const causeCeph = "ceph"

// Ceph's health checks for daemons that are down.
const monDown, osdDown = "MON_DOWN", "OSD_DOWN"

// Ceph is the short form of what its monitors say.
type Ceph struct {
	Health    string   `json:"health"`
	Mons      int      `json:"mons"`
	InQuorum  int      `json:"mons_in_quorum"`
	OSDs      int      `json:"osds"`
	Up        int      `json:"osds_up"`
	In        int      `json:"osds_in"`
	PGs       int      `json:"pgs"`
	NotClean  string   `json:"pgs_not_clean,omitempty"`
	Bytes     int64    `json:"bytes_total"`
	Used      int64    `json:"bytes_used"`
	Complains []string `json:"checks,omitempty"`
}

// ceph judges what the monitors say. What the nodes that are lost explain follows from their loss.
func (r *Report) ceph(n Node, all Snapshot) {
	s, rest, err := all.cephAnswer()
	if err != nil {
		r.cephSilent(n, all, err)
	}
	if s == nil {
		return
	}
	c := &Ceph{
		Health: s.Health.Status, Mons: s.MonMap.NumMons, InQuorum: len(s.QuorumNames), OSDs: s.OSDs.Total, Up: s.OSDs.Up, In: s.OSDs.In, PGs: s.PGs.Total, NotClean: s.Clean(),
		Bytes: s.PGs.Bytes, Used: s.PGs.Used, Complains: s.Complaints(),
	}
	r.Ceph = c
	why := r.explain(n, all, s)
	osdMap := osdMapIn(rest) // without it, the OSDs are counted
	if osdMap == nil && c.Up < c.OSDs {
		r.noteUnseen("", "ceph")
	}
	if rest["osdmap"].RC != 0 {
		r.add(pve.Finding{
			Severity: pve.Info, Check: "ceph", Look: "ceph osd tree down", Remedy: "check the load of the nodes, then try again",
			Saw: "the OSD map cannot be read, so a failed disk may go unnoticed: " + rest.Failure("osdmap"),
		})
	}
	found := cephComplaints(s, osdMap, monitors(n), why)
	for _, f := range slices.Concat(found, quietLosses(s, osdMap, monitors(n), why)) {
		told := slices.ContainsFunc(r.Findings, func(other pve.Finding) bool { return other.Fault.Name() == f.Fault.Name() })
		if !told {
			f.Fault = r.explainCeph(f.Fault, all)
			f.Remedy = r.fitCephRemedy(f, all)
			r.add(countDaemons(f, c))
		}
	}
	if osdMap != nil {
		r.explainDownOSDs(all, s, osdMap)
	}
	if saw := s.Serving(); saw != "" {
		r.add(pve.Finding{
			Severity: pve.Critical, Check: "ceph", Fault: ceph.UnavailableProblem(), Cause: causeCeph, Follows: why.osds,
			Saw: saw, Look: "ceph pg stat", Remedy: "bring the OSDs back: their data is unavailable",
		})
	}
}

func cephComplaints(s *ceph.Status, m *ceph.OSDMap, mons []string, why cephCauses) (found []pve.Finding) {
	for _, complaint := range s.Unmuted() {
		name := complaint.Check
		f := pve.Finding{
			Severity: pve.Warning, Check: "ceph", Subject: name,
			Saw: complaint.String(), Look: "ceph health detail", Remedy: cephRemedy(name),
		}
		if s.Critical(complaint) {
			f.Severity = pve.Critical
		}
		if name == ceph.ClusterFlagsCheck || name == ceph.OSDFlagsCheck {
			f.Check = "maintenance"
		}
		f.Follows, f.Brief = why.of(name, s)
		if slices.Contains(ceph.ServiceKeyChecks, name) {
			f.Saw += "; storage keeps working. To rotate the keys, see: pxrun modules show ceph_keys"
		}
		found = append(found, forEach(f, s.Problems(name, m, mons))...)
	}
	return found
}

// quietLosses are the daemons that are down. Ceph does not complain of what is muted, nor of an OSD that is out.
func quietLosses(s *ceph.Status, m *ceph.OSDMap, mons []string, why cephCauses) (found []pve.Finding) {
	if len(s.QuorumNames) < s.MonMap.NumMons {
		f := pve.Finding{
			Severity: pve.Warning, Check: "ceph", Subject: monDown, Follows: why.monitors,
			Saw:  fmt.Sprintf("%d of %d monitors are in quorum", len(s.QuorumNames), s.MonMap.NumMons),
			Look: "ceph quorum_status", Remedy: "start the monitor that is missing",
		}
		if s.Health.Checks[monDown].Muted {
			f.Severity = pve.Info
		}
		found = forEach(f, s.Problems(monDown, m, mons))
	}
	if s.OSDs.Up == s.OSDs.Total {
		return found
	}
	down := s.Problems(osdDown, nil, nil)
	if m != nil {
		stopped := lists.Filter(m.OSDs, func(o ceph.OSD) bool { return !o.Up })
		down = lists.Map(stopped, func(o ceph.OSD) checks.Problem { return ceph.OSDProblem(o.ID) })
	}
	return append(found, forEach(pve.Finding{
		Severity: pve.Info, Check: "ceph", Subject: osdDown, Follows: why.osds,
		Saw:  fmt.Sprintf("Ceph: %d of %d OSDs are down", s.OSDs.Total-s.OSDs.Up, s.OSDs.Total),
		Look: "ceph osd tree", Remedy: "start the OSDs, or replace their disks",
	}, down)...)
}

func forEach(f pve.Finding, problems []checks.Problem) []pve.Finding {
	return lists.Map(problems, func(p checks.Problem) pve.Finding {
		f.Fault = p
		return f
	})
}

// countDaemons marks a daemon that is down as lost redundancy.
func countDaemons(f pve.Finding, c *Ceph) pve.Finding {
	if down, counted := map[string]int{monDown: c.Mons - c.InQuorum, osdDown: c.OSDs - c.Up}[f.Subject]; counted {
		f.Degraded = true
		f.Losses = losses(f.Subject, max(down, 1))
	}
	return f
}

// cephUpgrade is an upgrade of Ceph that has begun and not ended.
func (s Snapshot) cephUpgrade() ceph.Unfinished {
	if s.shared < 0 {
		return ceph.Unfinished{}
	}
	var installed []string
	for _, n := range s.Nodes {
		if version, err := n.text("h_ceph_installed"); err == nil {
			installed = append(installed, strings.TrimSpace(version))
		}
	}
	_, rest, _ := s.cephAnswer() // its failure is a finding of health
	return ceph.ParseVersions(rest.Text("versions")).Unfinished(installed...)
}
