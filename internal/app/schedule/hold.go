package schedule

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// Cause is a kind of hold. Each has its own remedy.
type Cause int

// The causes.
const (
	NoHold Cause = iota
	Unreadable
	HasIncidents
	HasFailed
	Rejected
	Unhealthy
	Changed
	Paused
	Disabled
	// OutOfTime means that a cluster gave up waiting for other clusters.
	OutOfTime
	// Unapproved is a cluster whose settings were edited after the approval of the first wave.
	Unapproved
)

// Hold is a reason why a cluster may not start its upgrade until a person acts, such as an incident in an earlier
// wave. The zero value means no hold.
type Hold struct {
	Cause  Cause
	Reason string
	// Blocker is the schedule of the cluster that causes the hold. Blocked is the schedule that has to wait.
	Blocker, Blocked Schedule
	Incidents        []incident.Incident
	// Accept are the problems of an unhealthy cluster, if accepting them ends the hold.
	Accept []string
}

// Exists reports whether h is a hold, and not the zero value.
func (h Hold) Exists() bool { return h.Cause != NoHold }

// Has reports whether the cluster has already installed the update of a round.
func (m Member) Has(round int) bool {
	return m.Round.Number > round || (m.Round.Number == round && m.Green != nil)
}

// OthersLackUpdate reports whether another cluster of m's wave or a later wave still lacks the update of a round.
func (r Rollout) OthersLackUpdate(m Member, round int) bool {
	return slices.ContainsFunc(r[len(r.EarlierWaves(m)):], func(o Member) bool {
		return o.Cluster != m.Cluster && !o.Has(round)
	})
}

// Hold returns what blocks m in the current round. run lists the clusters that will be upgraded first; holds that
// their upgrade would end are ignored.
func (r Rollout) Hold(m Member, run []string) Hold { return r.holdInRound(r.Round(), m, run) }

func (r Rollout) holdInRound(round int, m Member, run []string) Hold {
	before := len(r.EarlierWaves(m))
	for i, o := range r {
		earlier := i < before
		peer := o.Wave == m.Wave && o.Cluster != m.Cluster
		if !earlier && !peer {
			continue
		}
		h := r.holdCausedBy(round, o, m, earlier)
		endsWithItsRun := h.Cause == HasFailed || h.Cause == Rejected || h.Cause == Disabled
		if h.Cause == NoHold || (endsWithItsRun && slices.Contains(run, o.Cluster)) {
			continue
		}
		h.Blocker, h.Blocked = o.Schedule, m.Schedule
		return h
	}
	return Hold{}
}

// holdCausedBy returns the hold that cluster o puts on m. earlier is true if o is in an earlier wave. Within one wave,
// only problems that the update may have caused count.
func (r Rollout) holdCausedBy(round int, o, m Member, earlier bool) Hold {
	stage, cluster := r.stageIn(round, o), "cluster "+o.Cluster
	incidents := o.IncidentsBlocking(m)
	nothingNew := o.BegunRound != nil && (*o.BegunRound == 0 || m.Has(*o.BegunRound))
	switch {
	case stage == Unknown && !earlier && nothingNew:
	case stage == Unknown:
		return UnreadableHold(o.Cluster)
	case len(incidents) > 0:
		return IncidentHold(o.Cluster, incidents)
	case stage == Failed && (earlier || m.Round.Number != round):
		return Hold{Cause: HasFailed, Reason: "the upgrade of " + cluster + " has not succeeded"}
	case !earlier:
	case stage == Waiting && o.Pause.Covers(o.Now):
		return o.PauseHold()
	case o.rejection() != "":
		return Hold{Cause: Rejected, Reason: "the upgrade of " + cluster + " was " + o.rejection()}
	case o.HealthProblem != "":
		return Hold{Cause: Unhealthy, Reason: o.HealthProblem, Accept: o.Accept}
	case o.Stale != "":
		return Hold{Cause: Changed, Reason: o.Stale}
	case stage == Waiting && !o.Enabled:
		return Hold{Cause: Disabled, Reason: "the schedule of " + cluster + " is disabled"}
	}
	return Hold{}
}

// IncidentsBlocking returns the incidents of m that block another cluster. Incidents of the soak count only if the other cluster
// still lacks that update.
func (m Member) IncidentsBlocking(other Member) []incident.Incident {
	if other.Has(m.SoakRound) {
		return m.StoppingIncidents
	}
	return slices.Concat(m.Incidents, m.StoppingIncidents)
}

// PauseHold is the hold of a paused cluster on itself.
func (m Member) PauseHold() Hold {
	reason := "cluster " + m.Cluster + " is " + m.Pause.Describe(m.Schedule)
	return Hold{Cause: Paused, Reason: reason, Blocker: m.Schedule, Blocked: m.Schedule}
}

// UnreadableHold is the hold by a cluster that does not answer.
func UnreadableHold(cluster string) Hold {
	return Hold{Cause: Unreadable, Reason: "cluster " + cluster + " cannot be read"}
}

// IncidentHold returns the hold for a cluster's open incidents. The same incidents always give the same Reason.
func IncidentHold(cluster string, open []incident.Incident) Hold {
	const named = 3
	names := lists.Map(open, func(i incident.Incident) string { return i.Problem().Name() })
	slices.Sort(names)
	if len(names) > named {
		names = append(names[:named], "and more")
	}
	reason := "cluster " + cluster + " has had " + humanize.Count(len(open), "incident") + ": " + strings.Join(names, ", ")
	return Hold{Cause: HasIncidents, Reason: reason, Incidents: open}
}

// Held returns the hold of the first waiting cluster whose schedule would otherwise start a run.
func (r Rollout) Held() Hold {
	for _, m := range r {
		fires := m.Enabled && m.Blocked(&m.Entry, m.Now) == ""
		if h := r.Hold(m, nil); h.Cause != NoHold && fires && r.Stage(m) == Waiting {
			return h
		}
	}
	return Hold{}
}

// Absent reports whether a cluster cannot be upgraded now because it is unreachable, paused or disabled.
func (r Rollout) Absent(m Member) bool {
	resting := m.Pause.Covers(m.Now) || !m.Enabled
	harmed := len(m.Incidents)+len(m.StoppingIncidents) > 0
	return m.ReadError != "" || (resting && !harmed && r.Stage(m) == Waiting)
}

// DropAbsentExcept removes the absent clusters that are not in chosen. It never removes the whole first wave, because no
// cluster would then test the update.
func (r Rollout) DropAbsentExcept(chosen []string) Rollout {
	stays := func(m Member) bool { return slices.Contains(chosen, m.Cluster) || !r.Absent(m) }
	led := slices.ContainsFunc(r, func(m Member) bool { return r.InFirstWave(m) && stays(m) })
	return lists.Filter(r, func(m Member) bool { return stays(m) || (r.InFirstWave(m) && !led) })
}
