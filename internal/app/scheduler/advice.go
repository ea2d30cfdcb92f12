package scheduler

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/explain"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// This file tells the user how to end a hold. A hold (schedule.Hold) keeps a cluster from starting its upgrade until a
// person acts, for example because a guest has crashed on a cluster of an earlier wave. Hold.Blocker is the schedule of the
// cluster that causes the hold, and Hold.Blocked is the schedule that has to wait. A schedule.Rollout has the state of all
// clusters of the upgrade, one Member for each.
//
// A schedule block for several clusters yields one Schedule per cluster. Their Family is the name of that block.

// Advice returns the details of a hold and the commands that resolve it, one per line. The terminal, notifications and
// the web page show these lines.
func (s *Scheduler) Advice(rollout schedule.Rollout, hold schedule.Hold) []string {
	switch hold.Cause {
	case schedule.HasIncidents:
		return s.incidentHoldAdvice(hold)
	case schedule.Unreadable:
		unreadable := lists.First(rollout, func(m schedule.Member) bool { return m.Cluster == hold.Blocker.Cluster })
		statusAdvice := "To see what to fix: " + s.command("status --cluster", hold.Blocker.Cluster)
		return []string{unreadable.ReadError, statusAdvice, s.skipClusterAdvice(rollout, hold)}
	case schedule.Unhealthy:
		statusAdvice := "To see what to fix: " + s.command("status --cluster", hold.Blocker.Cluster)
		return slices.Concat([]string{statusAdvice}, s.acceptanceAdvice(hold), []string{s.untestedUpgradeAdvice(hold.Blocked)})
	case schedule.Paused:
		return []string{"To end the pause: " + s.command("schedule resume", hold.Blocker.Name), s.skipClusterAdvice(rollout, hold)}
	case schedule.Rejected, schedule.Changed:
		return []string{"To start a new round now: " + s.continueCommand(hold)}
	case schedule.HasFailed:
		return []string{"Once the cause is fixed: " + s.continueCommand(hold)}
	case schedule.Disabled, schedule.OutOfTime:
		return []string{"To continue now: " + s.continueCommand(hold)}
	case schedule.Unapproved:
		return []string{
			"The hold ends if you revert the edit, or with the next approved run of schedule " + rollout[0].Name + ".",
			"To see the plan and continue now: " + s.continueCommand(hold),
		}
	case schedule.NoHold:
	}
	return nil
}

// incidentHoldAdvice lists the incidents and the ways out: install a fix, roll back, or accept them.
func (s *Scheduler) incidentHoldAdvice(hold schedule.Hold) []string {
	lines := append(soak.Details(hold.Incidents),
		"If the update is the cause, install a fixed version on that cluster before you accept the incident: "+
			s.applyCommand(hold.Blocker, hold.Blocker.Cluster))
	if incident.CanRollBack(hold.Incidents) {
		lines = append(lines, "Or roll back the update: "+s.rollbackCommand(hold.Blocker))
	}
	return append(lines, explain.Acceptance("If the update is not the cause: "+s.continueCommand(hold), soak.Names(hold.Incidents))...)
}

// acceptanceAdvice says how to accept the problems of an unhealthy cluster (hold.Accept): once, or permanently in the site.
func (s *Scheduler) acceptanceAdvice(hold schedule.Hold) []string {
	if len(hold.Accept) == 0 {
		return nil
	}
	lines := explain.Acceptance("To continue without a fix: "+s.continueCommand(hold), hold.Accept)
	if slices.ContainsFunc(hold.Accept, checks.RisksOutage) { // do not suggest accepting that permanently
		return lines
	}
	lines = append(lines, "For later runs, add this to the site:")
	return append(lines, strings.Split(s.controller.AcceptBlocks(s.doc.Site, hold.Blocker.Cluster, hold.Accept...), "\n")...)
}

// continueCommand returns the command that continues the round, including the cluster that causes the hold.
func (s *Scheduler) continueCommand(hold schedule.Hold) string {
	typedClusters := s.manualApplyClusters // those of `pxrun apply`; nil if a schedule has started the round
	switch {
	case typedClusters != nil:
		return s.applyCommand(hold.Blocked, lists.AppendNew(slices.Clone(typedClusters), hold.Blocker.Cluster)...)
	case hold.Blocked.Wave == nil: // no waves: the schedule waits for another one, which its `after` block names
		return s.commandWithOptions("schedule run", hold.Blocked.Name)
	}
	return s.commandWithOptions("schedule run", hold.Blocked.Family)
}

// skipClusterAdvice explains how to continue without the unreachable or paused cluster that causes a hold. If the round
// cannot do without that cluster, the only way on is an untested upgrade.
func (s *Scheduler) skipClusterAdvice(rollout schedule.Rollout, hold schedule.Hold) string {
	var others []string
	for _, m := range rollout {
		wanted := s.manualApplyClusters == nil || slices.Contains(s.manualApplyClusters, m.Cluster)
		available := !rollout.Absent(m) // not unreachable, paused or disabled
		if wanted && available && m.Cluster != hold.Blocker.Cluster {
			others = append(others, m.Cluster)
		}
	}
	// DropAbsentExcept removes the unavailable clusters from the round, but never the whole first
	// wave, which tests the update.
	reducedRollout := rollout.DropAbsentExcept(others)
	needed := slices.ContainsFunc(reducedRollout, func(m schedule.Member) bool { return m.Cluster == hold.Blocker.Cluster })
	holdsItself := hold.Blocker.Cluster == hold.Blocked.Cluster
	if needed || len(others) == 0 || holdsItself {
		return s.untestedUpgradeAdvice(hold.Blocked)
	}
	return "To continue without that cluster: " + s.applyCommand(hold.Blocked, append(others, "!"+hold.Blocker.Cluster)...)
}

func (s *Scheduler) untestedUpgradeAdvice(sch schedule.Schedule) string {
	return "To upgrade " + sch.Cluster + " anyway, to untested versions: " + s.applyCommand(sch, sch.Cluster)
}
