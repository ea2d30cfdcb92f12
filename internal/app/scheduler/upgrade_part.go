package scheduler

import (
	"cmp"
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
)

// This file decides what a manual upgrade in waves does with one cluster (a Member of the Rollout). The decision is a
// controller.Part, and the first case that applies counts:
//
//  1. The cluster is already upgraded: it is skipped.
//  2. It is paused, or on hold until a person resolves a problem: it is planned, but Part.WhyNotRun says why it will not run.
//  3. It has an unfinished run: that run is resumed, without a plan now.
//  4. This command cannot get as far as its wave: as in case 2.
//  5. Otherwise it is planned and will run.
//
// Later waves are planned with the package versions that the first wave has tested.

// newPart returns the part for one cluster. firstWave has the packages that the first wave has tested, or is nil.
// It also notes in u whether the cluster has begun its upgrade, and its hold.
func (u *Upgrade) newPart(
	ctx context.Context, rollout schedule.Rollout, member schedule.Member, firstWave []firstWaveCluster,
) *controller.Part {
	part := &controller.Part{
		Request: u.scheduler.Request(member.Schedule),
		Note:    "wave " + member.Wave.Name,
		Wave:    len(rollout.EarlierWaves(member)), // the number of clusters ahead, which sorts like the wave's number
	}
	stage := rollout.Stage(member)
	if stage.Done() {
		part.Unplanned, part.Note = true, "already upgraded in this round"
		return part
	}
	u.begun[member.Cluster] = stage == schedule.Running || stage == schedule.Failed
	hold := rollout.Hold(member, u.selectedClusters)
	if member.Pause.Covers(member.Now) {
		hold = member.PauseHold()
	}
	switch {
	case hold.Exists():
		part.WhyNotRun = hold.Reason
		u.noteHold(rollout, hold)
	case u.begun[member.Cluster] && u.scheduler.unfinishedRunID(ctx, member) != "":
		part.Unplanned = true
		part.PlansAtStart = true
		part.Note = "resumes its unfinished run"
		return part
	default:
		part.WhyNotRun = u.whyNotReached(rollout, member)
	}
	if rollout.InFirstWave(member) {
		return part
	}
	part.Request.Tested = u.scheduler.testedFor(ctx, member.Cluster, firstWave)
	if firstWave == nil && part.WhyNotRun == "" { // the first wave has yet to determine the versions
		part.PlansAtStart = true
		part.Note += ", will be planned again with the versions of wave " + rollout[0].Wave.Name
	}
	return part
}

// whyNotReached returns the reason why this command will not reach a cluster that is not on hold, or "".
func (u *Upgrade) whyNotReached(rollout schedule.Rollout, member schedule.Member) string {
	if reason := member.Blocked(&member.Entry, member.Now); u.obeysTimeWindows && reason != "" { // such as a blackout of its schedule
		return reason
	}
	// After its upgrade, a wave is watched for some time (its soak). The command waits at most ShortSoak for that.
	for _, earlier := range rollout.EarlierWaves(member) {
		switch stage := rollout.Stage(earlier); {
		case stage == schedule.Soaking && earlier.SoakEnd().Sub(earlier.Now) > schedule.ShortSoak:
			return "wave " + earlier.Wave.Name + " soaks until " + member.Stamp(earlier.SoakEnd())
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
	record, err := s.controller.FetchRecordVia(ctx, s.net, s.doc, s.Request(m.Schedule), id)
	// If the record cannot be fetched, a new run may start. That is safe: a run without a record has changed nothing, and
	// a run that is alive still has the lease.
	if err != nil {
		return ""
	}
	const hasPlan = true                                // id comes from the board, which lists only runs with an approved plan
	deferred := record.History.Status == event.Deferred // it has postponed some nodes on purpose
	incomplete := !deferred && controller.Incomplete(record.Info, hasPlan)
	halfway := incomplete && s.describeReplacement(record) == "" // no later run has done its work
	if halfway || record.State == journal.Running {
		return id
	}
	return ""
}
