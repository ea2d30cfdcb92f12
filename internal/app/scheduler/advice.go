package scheduler

import (
	"context"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/explain"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// This file tells the user how to end a hold. A hold (schedule.Hold) keeps a cluster from starting its upgrade until a
// person acts, for example because a guest has crashed on a cluster of an earlier wave. Hold.By is the schedule of the
// cluster that causes the hold, and Hold.Of is the schedule that has to wait. A schedule.Rollout has the state of all
// clusters of the upgrade.

// Advice returns the details of a hold and the commands that resolve it, one per line. The terminal, notifications and
// the web page show these lines.
func (s *Scheduler) Advice(rollout schedule.Rollout, hold schedule.Hold) []string {
	switch hold.Cause {
	case schedule.HasIncidents:
		lines := append(soak.Details(hold.Incidents),
			"If the update is the cause, install a fixed version on that cluster before you accept the incident: "+s.applyCommand(hold.By, hold.By.Cluster))
		if incident.CanRollBack(hold.Incidents) {
			lines = append(lines, "Or roll back the update: "+s.rollbackCommand(hold.By))
		}
		return append(lines, explain.Acceptance("If the update is not the cause: "+s.continueCommand(hold), soak.Names(hold.Incidents))...)
	case schedule.Unreadable:
		unreadable := lists.First(rollout, func(m schedule.Member) bool { return m.Cluster == hold.By.Cluster })
		return []string{unreadable.Unread, "To see what to fix: " + s.command("status --cluster", hold.By.Cluster), s.skipClusterAdvice(rollout, hold)}
	case schedule.Unhealthy:
		statusAdvice := "To see what to fix: " + s.command("status --cluster", hold.By.Cluster)
		return slices.Concat([]string{statusAdvice}, s.acceptanceAdvice(hold), []string{s.untestedUpgradeAdvice(hold.Of)})
	case schedule.Paused:
		return []string{"To end the pause: " + s.command("schedule resume", hold.By.Name), s.skipClusterAdvice(rollout, hold)}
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

// acceptanceAdvice is the remedy for an unhealthy cluster, as a command and as text for the site.
func (s *Scheduler) acceptanceAdvice(hold schedule.Hold) []string {
	if len(hold.Accept) == 0 {
		return nil
	}
	lines := explain.Acceptance("To continue without a fix: "+s.continueCommand(hold), hold.Accept)
	if slices.ContainsFunc(hold.Accept, checks.RisksOutage) { // do not suggest accepting that permanently
		return lines
	}
	lines = append(lines, "For later runs, add this to the site:")
	return append(lines, strings.Split(s.controller.AcceptBlocks(s.doc.Site, hold.By.Cluster, hold.Accept...), "\n")...)
}

// continueCommand returns the command that continues the round, including the cluster that causes the hold.
func (s *Scheduler) continueCommand(hold schedule.Hold) string {
	switch {
	case s.applying != nil: // the user has run `pxrun apply` on these clusters
		return s.applyCommand(hold.Of, lists.AppendNew(slices.Clone(s.applying), hold.By.Cluster)...)
	case hold.Of.Wave == nil: // the hold comes from an after block
		return s.commandWithOptions("schedule run", hold.Of.Name)
	}
	return s.commandWithOptions("schedule run", hold.Of.Family)
}

// skipClusterAdvice explains how to continue without an unreachable or paused cluster.
func (s *Scheduler) skipClusterAdvice(rollout schedule.Rollout, hold schedule.Hold) string {
	var others []string
	for _, m := range rollout {
		wanted := s.applying == nil || slices.Contains(s.applying, m.Cluster)
		if wanted && m.Cluster != hold.By.Cluster && !rollout.Absent(m) {
			others = append(others, m.Cluster)
		}
	}
	// The cluster is needed if, for example, no other cluster of the first wave could test the update.
	needed := slices.ContainsFunc(rollout.Without(others), func(m schedule.Member) bool { return m.Cluster == hold.By.Cluster })
	holdsItself := hold.By.Cluster == hold.Of.Cluster
	if needed || len(others) == 0 || holdsItself {
		return s.untestedUpgradeAdvice(hold.Of)
	}
	return "To continue without that cluster: " + s.applyCommand(hold.Of, append(others, "!"+hold.By.Cluster)...)
}

func (s *Scheduler) untestedUpgradeAdvice(sch schedule.Schedule) string {
	return "To upgrade " + sch.Cluster + " anyway, to untested versions: " + s.applyCommand(sch, sch.Cluster)
}

// applyCommand is the command that runs a schedule's runbook on some clusters, with the values that are in effect here.
func (s *Scheduler) applyCommand(sch schedule.Schedule, clusters ...string) string {
	words := []string{"apply", sch.Runbook, "--cluster", shellescape.Quote(strings.Join(clusters, ","))}
	for _, a := range s.Request(sch).Arguments {
		name, _, _ := strings.Cut(a, "=")
		if s.doc.SensitiveArgument(sch.Runbook, name) {
			a = name + "=..."
		}
		words = append(words, "--arg", shellescape.Quote(a))
	}
	return s.commandWithOptions(words...)
}

// rollbackCommand returns the command that rolls back a schedule's last upgrade, with the same guest policies.
func (s *Scheduler) rollbackCommand(sch schedule.Schedule) string {
	words := []string{"apply", rollbacks.Runbook, "--cluster", shellescape.Quote(sch.Cluster)}
	for _, a := range s.Request(sch).Arguments {
		name, _, _ := strings.Cut(a, "=")
		if sch.Runbook == rollbacks.Upgrade && stock.Advised.Includes(name) {
			words = append(words, "--arg", shellescape.Quote(a))
		}
	}
	return s.commandWithOptions(words...)
}

// commandWithOptions formats a command with the current --var-file and --accept options. It omits --var, because
// values are never printed.
func (s *Scheduler) commandWithOptions(words ...string) string {
	files, _ := controller.Absolute(s.site.VarFiles) // they were read
	for _, file := range files {
		words = append(words, "--var-file", shellescape.Quote(file))
	}
	for _, name := range s.site.Accept {
		words = append(words, permit.AcceptFlag, shellescape.Quote(name))
	}
	return s.command(words...)
}

// explainHold formats a hold and its advice for the terminal.
func (s *Scheduler) explainHold(rollout schedule.Rollout, hold schedule.Hold) string {
	lines := append([]string{hold.Reason}, s.Advice(rollout, hold)...)
	if len(s.site.Vars) > 0 {
		lines = append(lines, "Add the same --var options that you used for this command.")
	}
	return strings.Join(lines, "\n")
}

// AddHolds sets Held for the schedules that the waves hold. It examines their clusters, which List does not.
func (s *Scheduler) AddHolds(ctx context.Context, all []Status) {
	rollouts := map[string]schedule.Rollout{}
	for i, status := range all {
		if status.Wave == nil {
			continue
		}
		if rollouts[status.Family] == nil {
			rollouts[status.Family], _ = s.Rollout(ctx, status.Family) // it exists
		}
		rollout := rollouts[status.Family]
		m := lists.First(rollout, func(m schedule.Member) bool { return m.Name == status.Name })
		hold, firstHold := rollout.Hold(m, nil), rollout.Held()
		listsAllClusters := len(all) >= len(rollout)
		sameAsFirst := hold.Reason == firstHold.Reason && m.Name != firstHold.Of.Name
		switch {
		case hold.Cause == schedule.NoHold || rollout.Stage(m) != schedule.Waiting:
		case sameAsFirst && listsAllClusters: // the advice is shown once
			all[i].Held = hold.Reason
		default:
			all[i].Held = s.explainHold(rollout, hold)
		}
	}
}

// heldMessage builds the notification that this wave and all later waves are on hold.
func (w *worker) heldMessage(o schedule.Outcome) notify.Message {
	lines := slices.Concat(
		[]string{"Wave " + w.sch.Wave.Name + " and all later waves are on hold: " + o.Reason + "."},
		w.Advice(w.skippedByWave.rollout, w.skippedByWave.Hold),
	)
	name := w.sch.Family
	if slices.Contains(w.Families(), name) { // pxrun apply needs no schedule
		lines = append(lines, "When the hold ends, these waves start at their next scheduled time.", "See: "+w.command("schedule list", name))
		name = "schedule " + name
	}
	return notify.Message{
		ID: w.messageIDPrefix(o.Due) + "/held", Event: event.MomentAttention, Body: w.controller.Secrets.Redact(strings.Join(lines, "\n")),
		Subject: "pxrun: the waves of " + name + " are on hold",
	}
}
