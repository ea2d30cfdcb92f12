package scheduler

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file plans an Upgrade, which is an upgrade of several clusters in waves that a person has started:
//
//  1. Read the state of all clusters: a schedule.Rollout, with one Member for each.
//  2. Copy the package versions that a rollback has blocked to the later clusters.
//  3. Start a new round if the last one is over. Otherwise the versions that the first wave has tested still apply.
//  4. Build a controller.Part for each selected cluster, and let the controller plan all parts.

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
	selectsFirstWave := slices.ContainsFunc(rollout, func(m schedule.Member) bool {
		return rollout.InFirstWave(m) && !u.isUnselected(m.Cluster)
	})
	if selectsFirstWave && rollout.Over(u.selectedClusters) { // step 3: only the first wave can start a new round
		for _, m := range rollout {
			if m.Stale != "" { // the reason why its versions no longer count as tested
				u.scheduler.controller.View.Warn("starting a new round, with a new soak: " + m.Stale)
			}
		}
		rollout = rollout.Next()
		firstWave = nil // nothing is tested in the new round
	}
	u.begun = map[string]bool{} // newPart marks the clusters whose upgrade is running or has failed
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

// readClusters reads all clusters, and examines them for incidents and health problems. It drops those that are
// unreachable, paused or disabled, unless they are selected, and then examines the rest again without them. The second
// result has the first wave's packages, or is nil if that wave has no tested versions yet.
func (u *Upgrade) readClusters(ctx context.Context, mode accessMode) (schedule.Rollout, []firstWaveCluster) {
	all := u.scheduler.readRollout(ctx, u.members)
	firstWave := u.scheduler.examineClusters(ctx, all, mode)
	remaining := all.DropAbsentExcept(u.selectedClusters)
	if len(remaining) == len(all) {
		return remaining, firstWave
	}
	for _, m := range all {
		stays := slices.ContainsFunc(remaining, func(other schedule.Member) bool { return other.Cluster == m.Cluster })
		if !stays && m.ReadError != "" {
			u.scheduler.controller.View.Warn("cluster " + m.Cluster + " cannot be read. The round continues without this cluster")
		}
	}
	u.members = lists.Map(remaining, func(m schedule.Member) schedule.Schedule { return m.Schedule })
	u.omitsClusters = true
	return remaining, u.scheduler.examineClusters(ctx, remaining, mode)
}
