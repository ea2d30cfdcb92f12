package scheduler

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file plans an Upgrade, which is an upgrade of several clusters in waves that a person has started. It reads the
// state of all clusters (a schedule.Rollout, with one Member per cluster), and builds a controller.Part for each
// selected cluster. A part is planned, skipped because the cluster is already upgraded, or held: Part.Held then says
// why this command cannot upgrade the cluster. Later waves are planned with the package versions that the first wave
// has tested.

// Plan shows what the upgrade would do now, and why it would not reach some clusters.
func (u *Upgrade) Plan(ctx context.Context, signals *controller.Interrupts) ([]*controller.Part, error) {
	err := u.plan(ctx, signals, readOnly)
	if err == nil {
		u.showHolds()
	}
	return u.parts, err
}

// plan plans the selected clusters. With readWrite, it also stores incidents and their acceptances on the clusters.
func (u *Upgrade) plan(ctx context.Context, signals *controller.Interrupts, mode accessMode) error {
	rollout, firstWave := u.readClusters(ctx, mode)
	u.propagateBlockedVersions(ctx, rollout, mode)
	selectsFirstWave := slices.ContainsFunc(rollout, func(m schedule.Member) bool { return rollout.First(m) && !u.isUnselected(m.Cluster) })
	if selectsFirstWave && rollout.Over(u.selectedClusters) { // the last round has ended, so this command starts a new one
		for _, m := range rollout {
			if m.Stale != "" { // the reason why its versions no longer count as tested
				u.scheduler.controller.View.Warn("starting a new round, with a new soak: " + m.Stale)
			}
		}
		rollout, firstWave = rollout.Next(), nil
	}
	u.begun = map[string]bool{}
	for _, m := range rollout {
		if !u.isUnselected(m.Cluster) {
			u.parts = append(u.parts, u.newPart(ctx, rollout, m, firstWave))
		}
	}
	if mode == readWrite {
		return u.scheduler.controller.PlanManyToApply(ctx, u.parts, signals)
	}
	return u.scheduler.controller.PlanMany(ctx, u.parts, signals)
}

// readClusters reads and examines all clusters. It drops those that are unreachable, paused or disabled, unless they
// are selected. The second result has the first wave's packages, or is nil if that wave has no tested versions yet.
func (u *Upgrade) readClusters(ctx context.Context, mode accessMode) (schedule.Rollout, []firstWaveCluster) {
	all := u.scheduler.readRollout(ctx, u.members)
	firstWave := u.scheduler.examineClusters(ctx, all, mode)
	remaining := all.Without(u.selectedClusters)
	if len(remaining) == len(all) {
		return remaining, firstWave
	}
	for _, m := range all {
		stays := slices.ContainsFunc(remaining, func(other schedule.Member) bool { return other.Cluster == m.Cluster })
		unreadable := m.Unread != ""
		if !stays && unreadable {
			u.scheduler.controller.View.Warn("cluster " + m.Cluster + " cannot be read. The round continues without this cluster")
		}
	}
	u.members, u.omitsClusters = lists.Map(remaining, func(m schedule.Member) schedule.Schedule { return m.Schedule }), true
	return remaining, u.scheduler.examineClusters(ctx, remaining, mode)
}

// newPart prepares one cluster for planning, or marks it as skipped or on hold.
func (u *Upgrade) newPart(ctx context.Context, rollout schedule.Rollout, member schedule.Member, firstWave []firstWaveCluster) *controller.Part {
	part := &controller.Part{Request: u.scheduler.Request(member.Schedule), Note: "wave " + member.Wave.Name, Wave: len(rollout.Before(member))}
	stage := rollout.Stage(member)
	if stage.Done() {
		part.Skip, part.Note = true, "already upgraded in this round"
		return part
	}
	u.begun[member.Cluster] = stage == schedule.Running || stage == schedule.Failed
	hold := rollout.Hold(member, u.selectedClusters)
	if member.Pause.Covers(member.Now) {
		hold = member.PauseHold()
	}
	switch {
	case hold.Cause != schedule.NoHold:
		part.Held = hold.Reason
		u.noteHold(rollout, hold)
	case u.begun[member.Cluster] && u.scheduler.unfinishedRunID(ctx, member) != "":
		part.Skip = true  // not planned now,
		part.Later = true // but it will run
		part.Note = "resumes its unfinished run"
		return part
	default:
		part.Held = u.whyNotReached(rollout, member)
	}
	if rollout.First(member) {
		return part
	}
	part.Request.Tested = u.scheduler.testedFor(ctx, member.Cluster, firstWave)
	if firstWave == nil && part.Held == "" { // the first wave has yet to determine the versions
		part.Later = true
		part.Note += ", will be planned again with the versions of wave " + rollout[0].Wave.Name
	}
	return part
}

// whyNotReached returns the reason why this command will not reach a cluster that is not on hold, or "".
func (u *Upgrade) whyNotReached(rollout schedule.Rollout, member schedule.Member) string {
	if reason := member.Blocked(&member.Entry, member.Now); u.scheduled && reason != "" {
		return reason
	}
	// After its upgrade, a wave is watched for some time (its soak). The command waits at most ShortSoak for that.
	for _, earlier := range rollout.Before(member) {
		switch stage := rollout.Stage(earlier); {
		case stage == schedule.Soaking && earlier.Soaked().Sub(earlier.Now) > schedule.ShortSoak:
			return "wave " + earlier.Wave.Name + " soaks until " + member.Stamp(earlier.Soaked())
		case stage.Done(): // upgraded, with little or no soak left
		case u.isUnselected(earlier.Cluster):
			return "wave " + earlier.Wave.Name + " must be upgraded first: add " + earlier.Cluster + " to --cluster"
		case earlier.Wave.Soak > schedule.ShortSoak:
			return "waits for wave " + earlier.Wave.Name + " and its soak of " + humanize.Span(earlier.Wave.Soak)
		}
	}
	return ""
}

// unfinishedRunID returns the cluster's run that is in progress or has stopped halfway, or "".
func (s *Scheduler) unfinishedRunID(ctx context.Context, m schedule.Member) string {
	id := m.OpenRun(m.Now)
	if m.Claim != nil {
		id = cmp.Or(m.Claim.Run, id)
	}
	if id == "" {
		return ""
	}
	record, err := s.controller.RecordOver(ctx, s.net, s.doc, s.Request(m.Schedule), id)
	if err != nil { // a run without a record has changed nothing, and a live run's lease stops a new run
		return ""
	}
	const hasPlan = true
	incomplete := record.History.Status != event.Deferred && controller.Incomplete(record.Info, hasPlan)
	halfway := incomplete && s.describeReplacement(record) == "" // no later run has done its work
	if halfway || record.State == journal.Running {
		return id
	}
	return ""
}
