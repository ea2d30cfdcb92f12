package scheduler

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A hold keeps a cluster from starting its upgrade, for example after an incident in an earlier wave. This file shows
// holds, with the lines of Advice, in the list of schedules, on the terminal and in notifications.
//
// A schedule block for several clusters yields one schedule per cluster. Their Family is the name of the block, and a
// schedule.Rollout has the state of all of them.

// AddHolds completes a list of schedules: for each one that is on hold, it sets Held to the explanation. Unlike List, it
// reads the clusters. If several listed clusters wait for the same reason, only the first gets the advice.
func (s *Scheduler) AddHolds(ctx context.Context, all []Status) {
	rollouts := map[string]schedule.Rollout{}
	for i, status := range all {
		if status.Wave == nil {
			continue
		}
		if rollouts[status.Family] == nil {
			rollouts[status.Family], _ = s.ExamineRollout(ctx, status.Family) // it fails only for an unknown name
		}
		rollout := rollouts[status.Family]
		m := lists.First(rollout, func(m schedule.Member) bool { return m.Name == status.Name })
		hold := rollout.Hold(m, nil)
		if hold.Cause == schedule.NoHold || rollout.Stage(m) != schedule.Waiting {
			continue
		}
		firstHold := rollout.Held() // that of the first waiting cluster, whose schedule is firstHold.Blocked
		repeatsFirst := hold.Reason == firstHold.Reason && m.Name != firstHold.Blocked.Name
		listsAllClusters := len(all) >= len(rollout)
		if repeatsFirst && listsAllClusters {
			all[i].Held = hold.Reason
		} else {
			all[i].Held = s.explainHold(rollout, hold)
		}
	}
}

// explainHold formats a hold and its advice for the terminal.
func (s *Scheduler) explainHold(rollout schedule.Rollout, hold schedule.Hold) string {
	lines := append([]string{hold.Reason}, s.Advice(rollout, hold)...)
	if len(s.siteRequest.Vars) > 0 {
		lines = append(lines, "Add the same --var options that you used for this command.")
	}
	return strings.Join(lines, "\n")
}

// heldMessage builds the notification that this wave and all later waves are on hold.
func (w *worker) heldMessage(o schedule.Outcome, rollout schedule.Rollout, hold schedule.Hold) notify.Message {
	lines := slices.Concat(
		[]string{"Wave " + w.sch.Wave.Name + " and all later waves are on hold: " + o.Reason + "."},
		w.Advice(rollout, hold),
	)
	name := w.sch.Family
	if hasScheduleBlock := slices.Contains(w.Families(), name); hasScheduleBlock { // `pxrun apply` runs waves without one
		lines = append(lines, "When the hold ends, these waves start at their next scheduled time.", "See: "+w.command("schedule list", name))
		name = "schedule " + name
	}
	return notify.Message{
		ID: w.messageIDPrefix(o.Due) + "/held", Event: event.MomentAttention, Body: w.controller.Secrets.Redact(strings.Join(lines, "\n")),
		Subject: "pxrun: the waves of " + name + " are on hold",
	}
}
