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
	// OutOfTime is a cluster that has stopped waiting for its turn.
	OutOfTime
	// Unapproved is a cluster whose settings were edited after the approval of the first wave.
	Unapproved
)

// Hold keeps a cluster from its turn until a person acts. The zero value is none.
type Hold struct {
	Cause  Cause
	Reason string
	// By is the cluster that has the cause, and Of the one that waits.
	By, Of    Schedule
	Incidents []incident.Incident
	// Accept are the problems of an unhealthy cluster, if accepting them ends the hold.
	Accept []string
}

// Has reports whether the cluster has got the update of a round, so that nothing can keep it from that any more.
func (m Member) Has(round int) bool {
	return m.Round.Number > round || (m.Round.Number == round && m.Green != nil)
}

// Awaited reports whether a cluster of the same or a later wave has yet to get what m got in a round.
func (r Rollout) Awaited(m Member, round int) bool {
	return slices.ContainsFunc(r[len(r.Before(m)):], func(o Member) bool {
		return o.Cluster != m.Cluster && !o.Has(round)
	})
}

// Hold is what keeps a cluster from its turn in the current round, even if some others are run before it.
func (r Rollout) Hold(m Member, run []string) Hold { return r.holdInRound(r.Round(), m, run) }

func (r Rollout) holdInRound(round int, m Member, run []string) Hold {
	before := len(r.Before(m))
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
		h.By, h.Of = o.Schedule, m.Schedule
		return h
	}
	return Hold{}
}

// holdCausedBy is what one cluster has against m. One of the same wave counts only with what the update may have done to it.
func (r Rollout) holdCausedBy(round int, o, m Member, earlier bool) Hold {
	stage, cluster := r.stageIn(round, o), "cluster "+o.Cluster
	incidents := o.Against(m)
	nothingNew := o.Began != nil && (*o.Began == 0 || m.Has(*o.Began))
	switch {
	case stage == Unknown && !earlier && nothingNew:
	case stage == Unknown:
		return UnreadableHold(o.Cluster)
	case len(incidents) > 0:
		return IncidentsOf(o.Cluster, incidents)
	case stage == Failed && (earlier || m.Round.Number != round):
		return Hold{Cause: HasFailed, Reason: "the upgrade of " + cluster + " has not succeeded"}
	case !earlier:
	case stage == Waiting && o.Pause.Covers(o.Now):
		return o.PauseHold()
	case o.rejection() != "":
		return Hold{Cause: Rejected, Reason: "the upgrade of " + cluster + " was " + o.rejection()}
	case o.Unwell != "":
		return Hold{Cause: Unhealthy, Reason: o.Unwell, Accept: o.Accept}
	case o.Stale != "":
		return Hold{Cause: Changed, Reason: o.Stale}
	case stage == Waiting && !o.Enabled:
		return Hold{Cause: Disabled, Reason: "the schedule of " + cluster + " is disabled"}
	}
	return Hold{}
}

// Against are the cluster's incidents that concern another: that one has yet to get the update.
func (m Member) Against(other Member) []incident.Incident {
	if other.Has(m.Soak) {
		return m.Stopped
	}
	return slices.Concat(m.Incidents, m.Stopped)
}

// PauseHold is the hold of a paused cluster on itself.
func (m Member) PauseHold() Hold {
	reason := "cluster " + m.Cluster + " is " + m.Pause.Describe(m.Schedule)
	return Hold{Cause: Paused, Reason: reason, By: m.Schedule, Of: m.Schedule}
}

// UnreadableHold is the hold by a cluster that does not answer.
func UnreadableHold(cluster string) Hold {
	return Hold{Cause: Unreadable, Reason: "cluster " + cluster + " cannot be read"}
}

// IncidentsOf is the hold by the incidents of a cluster. Its reason stays the same while they do.
func IncidentsOf(cluster string, open []incident.Incident) Hold {
	const named = 3
	names := lists.Map(open, func(i incident.Incident) string { return i.Problem().Name() })
	slices.Sort(names)
	if len(names) > named {
		names = append(names[:named], "and more")
	}
	reason := "cluster " + cluster + " has had " + humanize.Count(len(open), "incident") + ": " + strings.Join(names, ", ")
	return Hold{Cause: HasIncidents, Reason: reason, Incidents: open}
}

// Held is what holds the round, for the first cluster that would otherwise fire.
func (r Rollout) Held() Hold {
	for _, m := range r {
		fires := m.Enabled && m.Blocked(&m.Entry, m.Now) == ""
		if h := r.Hold(m, nil); h.Cause != NoHold && fires && r.Stage(m) == Waiting {
			return h
		}
	}
	return Hold{}
}

// Absent reports whether a cluster cannot take its turn: it does not answer, or it is paused or disabled.
func (r Rollout) Absent(m Member) bool {
	resting := m.Pause.Covers(m.Now) || !m.Enabled
	harmed := len(m.Incidents)+len(m.Stopped) > 0
	return m.Unread != "" || (resting && !harmed && r.Stage(m) == Waiting)
}

// Without leaves out the absent clusters that a person has not chosen. The first wave stays if none of it would be
// left, since nothing would be tested.
func (r Rollout) Without(chosen []string) Rollout {
	stays := func(m Member) bool { return slices.Contains(chosen, m.Cluster) || !r.Absent(m) }
	led := slices.ContainsFunc(r, func(m Member) bool { return r.First(m) && stays(m) })
	return lists.Filter(r, func(m Member) bool { return stays(m) || (r.First(m) && !led) })
}
