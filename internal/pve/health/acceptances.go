package health

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// StaleAcceptance is an acceptance that has expired, or else whose problem is gone.
type StaleAcceptance struct {
	checks.Acceptance
	Expired bool `json:"expired"`
	// similar is a current problem whose name was probably meant.
	similar string
}

func (s StaleAcceptance) String() string {
	if s.Expired {
		return fmt.Sprintf("the acceptance of %s expired after %s (%s)", s.Name, s.Until, s.Reason)
	}
	if s.similar != "" {
		return fmt.Sprintf("no problem has the accepted name %s; did you mean %s?", s.Name, s.similar)
	}
	return fmt.Sprintf("the accepted problem %s is gone (%s)", s.Name, s.Reason)
}

// Remedy says what to do with the block.
func (s StaleAcceptance) Remedy() string {
	if s.Expired {
		return "fix the problem and remove the accept block at " + s.Place + ", or extend the block's expiry date"
	}
	if s.similar != "" {
		return "correct the name in the accept block at " + s.Place
	}
	if checks.CheckOf(s.Name) == checks.Offline {
		return "remove the accept block at " + s.Place + ", or set intermittent = true in the block if the node is often powered off"
	}
	return "remove the accept block at " + s.Place + ". Otherwise the block will hide this problem if the problem returns"
}

// StaleAcceptances judges the accept blocks of a site, which has these clusters, by the reports that are at hand. A
// problem is gone only if each cluster that could have it has a report that would show it.
func StaleAcceptances(all []checks.Acceptance, clusters []string, reports []Report, now time.Time) (stale []StaleAcceptance) {
	for _, a := range all {
		possibleIn := func(cluster string) bool {
			r, read := lists.Find(reports, func(r Report) bool { return r.Cluster == cluster })
			return (a.Cluster == "" || a.Cluster == cluster) && (!read || r.mayHave(a))
		}
		gone := len(reports) > 0 && a.SeenByStatus() && !slices.ContainsFunc(clusters, possibleIn)
		if (gone && !a.Intermittent) || a.Expired(now) {
			stale = append(stale, StaleAcceptance{Acceptance: a, Expired: a.Expired(now), similar: similarProblem(a.Name, reports)})
		}
	}
	return stale
}

// similarProblem finds a problem whose name differs only in case or in the guest's type. A name with another ID or
// node is not similar: that is another problem, which nobody has accepted.
func similarProblem(name string, reports []Report) string {
	untyped := strings.NewReplacer(":vm", ":", ":ct", ":")
	for _, r := range reports {
		for _, f := range r.Problems(checks.Policy{}) {
			if other := f.Problem().Name(); other != name && strings.EqualFold(untyped.Replace(other), untyped.Replace(name)) {
				return other
			}
		}
	}
	return ""
}

// mayHave reports whether the cluster has an acceptance's problem, at any level, or could have it unseen.
func (r Report) mayHave(a checks.Acceptance) bool {
	if !r.Quorate || r.Stale != "" {
		return true
	}
	if r.Maintenance == nil && checks.IsMaintenanceCheck(checks.CheckOf(a.Name)) {
		return true
	}
	unseen := slices.Concat(r.unseen, r.Maintenance.blindSpots())
	for _, f := range r.Problems(checks.Policy{}) {
		if a.Concerns(f.Problem()) || slices.ContainsFunc(f.Folded, a.Concerns) {
			return true
		}
		if p := f.Problem(); p.Subject == subjectUnread {
			unseen = append(unseen, blindSpot{p.Check, p.Node})
		}
	}
	for _, n := range r.Nodes {
		if inside := n.Phase == pve.PhaseMember || r.Standalone; n.Error != "" || !inside {
			unseen = append(unseen, blindSpot{node: n.Name}, blindSpot{check: "links"}, blindSpot{check: "release"})
		}
	}
	for _, name := range r.Drift.Foreign {
		unseen = append(unseen, blindSpot{node: name})
	}
	return slices.ContainsFunc(unseen, func(b blindSpot) bool { return a.MayName(b.check, b.node) })
}

// blindSpot is a check that could not be made on a node. An empty field stands for all. For a name without
// a node, node is its subject.
type blindSpot struct{ check, node string }

// quietReads are the reads whose failure is no finding, by the check that needs them.
var quietReads = map[string]string{
	"units": "h_failed", "services": "units", "disk": SpaceRead.Name, "certificate": "h_cert", "replication": "h_replication",
	"time": "time", "links": "links", "tasks": "h_tasks", "jobs": "h_jobs", "out_of_service": "h_service",
}

func (s Snapshot) blindSpots() (all []blindSpot) {
	if s.shared < 0 {
		return []blindSpot{{}}
	}
	for _, n := range s.Nodes {
		// Clocks may be apart although chrony is content. Only preflight can tell that from a late answer.
		if !n.Time.IsZero() && n.Time.Sub(s.Nodes[s.shared].Time).Abs() > pve.MaxSkewAtStart {
			all = append(all, blindSpot{check: "time"})
		}
		for _, check := range slices.Sorted(maps.Keys(quietReads)) {
			if _, err := n.text(quietReads[check]); err != nil && !errors.Is(err, errAbsent) {
				all = append(all, blindSpot{check, n.Host})
			}
		}
	}
	return all
}

func (u *Maintenance) blindSpots() []blindSpot {
	switch {
	case u == nil:
		return []blindSpot{{check: "certificate"}} // some of them are maintenance
	case u.Backups.Error != "", u.Recovery.Error != "", len(u.Backups.Unknown)+len(u.Recovery.Unknown) > 0:
		return slices.Concat(u.unseen, []blindSpot{{check: "backups"}, {check: "recovery"}})
	}
	return u.unseen
}

// noteUnseen records checks that could not be made on a node, or with "" on any.
func (r *Report) noteUnseen(node string, names ...string) {
	for _, check := range names {
		r.unseen = append(r.unseen, blindSpot{check, node})
	}
}
