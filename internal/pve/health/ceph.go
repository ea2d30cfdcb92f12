package health

import (
	"fmt"
	"slices"
	"strings"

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
	s, _, err := all.cephAnswer()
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
	why, half := r.explain(n, all, s), all.cephUpgrade()
	down := map[string]int{monDown: c.Mons - c.InQuorum, osdDown: c.OSDs - c.Up}
	for _, complaint := range s.Unmuted() {
		remedy, maintenance := cephRemedy(complaint)
		name := complaint.Check
		f := pve.Finding{
			Severity: pve.Warning, Check: "ceph", CephCheck: name,
			Saw: complaint.String(), Look: "ceph health detail", Remedy: remedy,
		}
		if s.Health.Checks[name].Severity == "HEALTH_ERR" {
			f.Severity = pve.Critical
		}
		if maintenance {
			f.Check = "maintenance"
		}
		if maintenance && half.To != "" {
			f.Remedy = "leave it set: " + half.String()
		}
		f.Follows, f.Brief = why.of(name, s)
		f.Subject = name
		if daemons, counted := down[name]; counted {
			r.Findings = append(r.Findings, losses(f, max(daemons, 1))...)
			delete(down, name)
			continue
		}
		r.add(f)
	}
	// Ceph does not complain of what is muted, nor of an OSD that it has marked out.
	monitors := pve.Finding{
		Severity: pve.Warning, Check: "ceph", Subject: monDown, Follows: why.monitors,
		Saw:  fmt.Sprintf("%d of %d monitors are in quorum", c.InQuorum, c.Mons),
		Look: "ceph quorum_status", Remedy: "start the monitor that is missing",
	}
	if s.Health.Checks[monDown].Muted {
		monitors.Severity = pve.Info
	}
	r.Findings = slices.Concat(r.Findings, losses(monitors, down[monDown]), losses(pve.Finding{
		Severity: pve.Info, Check: "ceph", Subject: osdDown, Follows: why.osds,
		Saw:  fmt.Sprintf("Ceph: %d of %d OSDs are down", c.OSDs-c.Up, c.OSDs),
		Look: "ceph osd tree", Remedy: "start them, or replace their disks",
	}, down[osdDown]))
	if saw := s.Serving(); saw != "" {
		r.add(pve.Finding{Severity: pve.Critical, Check: "ceph", Subject: "inactive", Cause: causeCeph, Follows: why.osds, Saw: saw, Look: "ceph pg stat", Remedy: "bring the OSDs back: their data is unavailable"})
	}
}

// versionsMark parts Ceph's status from the versions of its daemons. Both are asked for at once.
const versionsMark = "#versions"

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
	_, versions, _ := s.cephAnswer() // its failure is a finding of health
	return ceph.ParseVersions(versions).Unfinished(installed...)
}
