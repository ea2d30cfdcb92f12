// Package soak knows what has happened to a cluster since its upgrade, for the clusters that follow it (ADR 102).
package soak

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// Upgrade is a run that has ended well, and what it has left.
type Upgrade struct {
	Run   string    `json:"run,omitempty"`
	Ended time.Time `json:"ended,omitzero"`
	// Round is that of the waves. Without waves and schedules, For names the clusters that have yet to follow.
	Round int      `json:"round,omitempty"`
	For   []string `json:"for,omitempty"`

	Baseline  incident.Baseline `json:"mark,omitzero"`
	Installed Installed         `json:"installed,omitzero"`
	// Fingerprint stands for Installed on the board.
	Fingerprint string `json:"fingerprint,omitempty"`
}

// Record is what a cluster keeps of its last upgrade. It is stored, so its fields stay.
type Record struct {
	Upgrade
	// Since is the end of the run that brought its packages.
	Since time.Time `json:"since,omitzero"`
	// Open are incidents that outlast their traces and the mark. Accepted has whole names.
	Open     []incident.Incident `json:"open,omitempty"`
	Accepted []string            `json:"accepted,omitempty"`
	// Began has the last round that each cluster has begun. The first wave keeps it, for when one does not answer.
	Began map[string]int `json:"began,omitempty"`
	// Dismissed is the log of the events that a rule has dismissed, since a soak has no journal. It outlasts the soak.
	Dismissed []string        `json:"dismissed,omitempty"`
	Logged    incident.Logged `json:"logged,omitempty"`
}

// maxDismissed keeps the record far below the size limit of a file in /etc/pve.
const maxDismissed = 200

func (r *Record) logDismissed(events []incident.Dismissed) {
	var lines []string
	r.Logged, lines = r.Logged.Add(events)
	all := slices.Concat(r.Dismissed, lines)
	r.Dismissed = all[max(0, len(all)-maxDismissed):]
}

// AdvanceTo takes in the next upgrade. One that has changed nothing goes on with the soak. An open incident stays while
// any version that may have caused it does, or if none is known.
func (r *Record) AdvanceTo(next Upgrade) {
	if len(r.Installed.Packages) == 0 || len(r.Installed.Changes(next.Installed)) > 0 {
		r.Open = lists.Filter(r.Open, func(i incident.Incident) bool {
			return len(i.Packages) == 0 || slices.ContainsFunc(i.Packages, next.Installed.runs)
		})
		r.Upgrade, r.Since, r.Accepted = next, next.Ended, nil
		r.Logged = nil
		return
	}
	sameBoot := func(a, b incident.NodeBaseline) bool { return a.Boot == b.Boot }
	if maps.EqualFunc(r.Baseline.Nodes, next.Baseline.Nodes, sameBoot) {
		next.Baseline = r.Baseline
	}
	if r.Fingerprint != "" && next.Fingerprint != "" {
		next.Installed, next.Fingerprint = r.Installed, r.Fingerprint
	}
	r.Upgrade = next
}

// ForgetIncidents forgets the incidents, once no cluster is left to protect.
func (r *Record) ForgetIncidents() { r.Baseline, r.Open, r.Accepted = incident.Baseline{}, nil, nil }

// OpenIncidentsWith lists the incidents that hold other clusters: the remembered ones and those found now, unless accepted.
func (r *Record) OpenIncidentsWith(found []incident.Incident) []incident.Incident {
	found = incident.Open(found, r.Accepted)
	earlier := lists.Filter(r.Open, func(i incident.Incident) bool { return !slices.ContainsFunc(found, i.Repeats) })
	return slices.Concat(earlier, found)
}

// Remember keeps the incidents that were found. States that may pass are kept only if last says that the mark is about
// to be replaced: the next one would take them for old trouble.
func (r *Record) Remember(found []incident.Incident, last bool) {
	r.Open = r.OpenIncidentsWith(lists.Filter(found, func(i incident.Incident) bool {
		return i.Kind != incident.Unread && (last || !i.MayBeTemporary())
	}))
}

// Accept remembers which of the incidents a command accepts. An accept block counts only while the site has it.
func (r *Record) Accept(all []incident.Incident, policy checks.Policy) {
	for _, i := range all {
		why, excused := policy.Excuses(i.Problem())
		if bySite := why.Acceptance != nil && why.Acceptance.Place != ""; excused && !bySite {
			r.Accepted = lists.AppendNew(r.Accepted, i.Name)
			r.Open = lists.Filter(r.Open, func(open incident.Incident) bool { return !open.Repeats(i) })
		}
	}
}

// Installed is what the nodes of a cluster run.
type Installed struct {
	// Packages has the versions that any node has, and Kernels the running one of each node.
	Packages map[string][]string `json:"packages,omitempty"`
	Kernels  map[string]string   `json:"kernels,omitempty"`
}

// Add takes in one node.
func (in *Installed) Add(node, kernel string, versions map[string]string) {
	if in.Kernels == nil {
		in.Packages, in.Kernels = map[string][]string{}, map[string]string{}
	}
	in.Kernels[node] = kernel
	for name, version := range versions {
		in.Packages[name] = lists.AppendNew(in.Packages[name], version)
	}
}

// Changes names the versions and kernels that have replaced these. A package that was only added or removed is no
// change: what soaks is still there.
func (in Installed) Changes(now Installed) (changes []string) {
	booted := slices.Collect(maps.Values(in.Kernels))
	for _, node := range slices.Sorted(maps.Keys(now.Kernels)) {
		kernel := now.Kernels[node]
		before, known := in.Kernels[node]
		if kernel != before && (known || !slices.Contains(booted, kernel)) {
			changes = append(changes, "kernel "+kernel+" on "+node)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(in.Packages)) {
		for _, version := range now.Packages[name] {
			if !slices.Contains(in.Packages[name], version) {
				changes = append(changes, name+" "+version)
			}
		}
	}
	return changes
}

// runs reports whether a package, given as "NAME VERSION", is in use. A kernel stays installed beside its successor.
func (in Installed) runs(item string) bool {
	name, version, _ := strings.Cut(item, " ")
	if kernel, isKernel := incident.KernelOf(name); isKernel {
		return slices.Contains(slices.Collect(maps.Values(in.Kernels)), kernel)
	}
	return slices.Contains(in.Packages[name], version)
}
