package scheduler

import (
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// Upgrade is an upgrade of several clusters in waves that a person starts, with `pxrun apply` or `pxrun schedule run`.
// A wave is a group of clusters. It starts when the earlier waves are upgraded and have run without trouble for some
// time (their soak). Upgrade uses the same claims and rounds as a schedule, so manual and scheduled runs can continue
// each other's work.
//
// Create an Upgrade with NewRunbookUpgrade or NewScheduleUpgrade, and then call Plan or Apply. A schedule block with
// waves expands to a family of schedules, one for each cluster. The family has the block's name.
type Upgrade struct {
	scheduler *Scheduler
	// members has one schedule for each cluster of the waves, in the order of the waves.
	members []schedule.Schedule
	// selectedClusters are the clusters that this command should upgrade.
	selectedClusters []string
	// obeysTimeWindows says that the windows and blackouts of the schedule apply. Its pauses always do.
	obeysTimeWindows bool

	// parts has the plan, and later the result, of each selected cluster.
	parts []*controller.Part
	// begun marks the clusters that have a running or failed run in this round. An unfinished run is resumed.
	begun map[string]bool
	// omitsClusters is true if unreachable, paused or disabled clusters were removed from members.
	omitsClusters bool

	mu    sync.Mutex // guards holds
	holds []rolloutHold
}

// NewScheduleUpgrade prepares an upgrade of all clusters of the named schedule block. It returns nil if the block has no waves.
func (s *Scheduler) NewScheduleUpgrade(family string) *Upgrade {
	if !slices.Contains(s.Families(), family) {
		return nil
	}
	u := &Upgrade{scheduler: s, obeysTimeWindows: true}
	u.members, _ = s.Schedules(family) // it exists
	for _, sch := range u.members {
		u.selectedClusters = append(u.selectedClusters, sch.Cluster)
	}
	return u
}

// NewRunbookUpgrade prepares an upgrade of some clusters with a runbook. If a schedule block runs that runbook on these
// clusters, the upgrade shares its rounds. Otherwise it makes up a schedule for each cluster of the waves. allowed
// lists the clusters that the runbook supports; nil means all.
func (s *Scheduler) NewRunbookUpgrade(runbook string, clusters, allowed []string) (*Upgrade, error) {
	if r := s.siteRequest; len(r.Limit)+len(r.Only)+len(r.Tags)+len(r.SkipTags) > 0 {
		return nil, controller.Invalid("an upgrade in waves always runs the whole runbook on whole clusters.\n" +
			"To run only a part, select one cluster with --cluster")
	}
	s.manualApplyClusters = clusters // from now on, requests omit the arguments of schedules
	for _, family := range s.Families() {
		u := s.NewScheduleUpgrade(family)
		lacksSomeCluster := slices.ContainsFunc(clusters, u.isUnselected)
		if u.members[0].Runbook == runbook && !lacksSomeCluster {
			u.selectedClusters, u.obeysTimeWindows = clusters, false
			return u, nil
		}
	}
	u := &Upgrade{scheduler: s, selectedClusters: clusters}
	for i, wave := range s.doc.Waves {
		for _, cluster := range wave.Clusters {
			if allowed == nil || slices.Contains(allowed, cluster) {
				u.members = append(u.members, schedule.Schedule{
					Name: runbook + "." + cluster, Family: runbook, Runbook: runbook, Cluster: cluster,
					Wave: &s.doc.Waves[i], Enabled: true, Location: time.Local,
				})
			}
		}
	}
	for _, cluster := range clusters {
		if schedule.WaveOf(s.doc.Waves, cluster) == nil {
			return nil, controller.Invalid("the site upgrades in waves, but no wave contains cluster %s.\n"+
				"Add the cluster to a wave, or upgrade only this cluster: --cluster %[1]s", cluster)
		}
	}
	return u, nil
}

func (u *Upgrade) isUnselected(cluster string) bool {
	return !slices.Contains(u.selectedClusters, cluster)
}

// rolloutHold is a hold (the reason why a cluster must wait until a person acts), with the state of all clusters at
// that time. The advice for the user needs both.
type rolloutHold struct {
	schedule.Hold
	rollout schedule.Rollout
}

func (h rolloutHold) blocksOnlyItself() bool { return h.Blocker.Cluster == h.Blocked.Cluster }

// noteHold saves a hold, whose advice is shown at the end of the command. Of two holds with the same reason, it
// prefers the one that blocks another cluster.
func (u *Upgrade) noteHold(r schedule.Rollout, h schedule.Hold) {
	u.mu.Lock()
	defer u.mu.Unlock()
	i := slices.IndexFunc(u.holds, func(o rolloutHold) bool { return o.Reason == h.Reason })
	if i < 0 {
		u.holds = append(u.holds, rolloutHold{h, r})
	} else if u.holds[i].blocksOnlyItself() {
		u.holds[i] = rolloutHold{h, r}
	}
}

// showHolds prints each hold that still blocks a cluster, with the commands that resolve it.
func (u *Upgrade) showHolds() {
	for _, h := range u.holds {
		lasts := slices.ContainsFunc(u.parts, func(p *controller.Part) bool { return p.WhyNotRun == h.Reason })
		if lasts { // else a run of this command has ended it
			u.scheduler.controller.View.Warn(h.Blocked.Cluster + " is on hold: " + u.scheduler.explainHold(h.rollout, h.Hold))
		}
	}
}
