package scheduler

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/sourcegraph/conc/pool"
)

// This file runs an Upgrade, which is an upgrade of several clusters in waves that a person has started. Each cluster
// has a controller.Part with its plan and result. Part.WhyNotRun is the reason why the cluster has to wait, such as an
// incident in an earlier wave, or that wave's soak (the time for which it is watched after its upgrade).

// Apply plans, asks once, and runs one wave after the other as far as the soaks allow.
func (u *Upgrade) Apply(ctx context.Context, signals *controller.Interrupts) error {
	if err := u.plan(ctx, signals, readWrite); err != nil {
		return err
	}
	defer u.showHolds()
	if err := u.scheduler.controller.AskToApproveMany(ctx, u.parts); err != nil {
		return err
	}
	runner := &waveRunner{upgrade: u, interrupts: signals.Fan()}
	for _, wave := range u.scheduler.doc.Waves {
		runnable := u.partsToRun(wave)
		begun := lists.Filter(runnable, func(p *controller.Part) bool { return u.begun[p.Request.Cluster] })
		fresh := lists.Filter(runnable, func(p *controller.Part) bool { return !u.begun[p.Request.Cluster] })
		// Unfinished clusters go first, because a cluster that has failed puts the rest of its wave on hold.
		runner.runGroup(ctx, begun, wave.MaxParallel)
		runner.runGroup(ctx, fresh, wave.MaxParallel)
	}
	runner.interrupts.Close()
	return u.reportOutcome(ctx, runner.interrupts.Interrupted())
}

// waveRunner runs the clusters of one Apply.
type waveRunner struct {
	upgrade    *Upgrade
	interrupts *controller.Fan // passes a Ctrl-C on to all parallel runs
	stopped    atomic.Bool     // a cluster has failed or had to wait, so no further cluster starts
}

func (r *waveRunner) runGroup(ctx context.Context, group []*controller.Part, maxParallel int) {
	runs := pool.New().WithMaxGoroutines(maxParallel)
	for _, p := range group {
		runs.Go(func() { r.runPart(ctx, p) })
	}
	runs.Wait()
}

// runPart upgrades one cluster, and stores the result in p.
func (r *waveRunner) runPart(ctx context.Context, p *controller.Part) {
	if r.stopped.Load() || r.interrupts.Interrupted() {
		p.WhyNotRun = "not started"
		return
	}
	p.Err = r.interrupts.Run(ctx, func(ctx context.Context, own *controller.Interrupts) error {
		return r.upgrade.runCluster(ctx, p, own)
	})
	if p.Err != nil || partMustWait(p) {
		r.stopped.Store(true)
	}
}

func partMustWait(p *controller.Part) bool { return p.WhyNotRun != "" }

// partsToRun returns the parts of a wave that need a run and may start.
func (u *Upgrade) partsToRun(wave schedule.Wave) []*controller.Part {
	return lists.Filter(u.parts, func(p *controller.Part) bool {
		plannedNow, plannedWhenReached := !p.Unplanned, p.PlansAtStart
		needsRun := plannedNow || plannedWhenReached
		mayStart := !partMustWait(p) && p.Code() == engine.ExitDone // its plan has no error or refusal
		return needsRun && mayStart && slices.Contains(wave.Clusters, p.Request.Cluster)
	})
}

// reportOutcome shows the result of each cluster. It returns an error if any cluster still needs the upgrade.
func (u *Upgrade) reportOutcome(ctx context.Context, interrupted bool) error {
	waiting := lists.Filter(u.parts, partMustWait)
	began := slices.ContainsFunc(u.parts, func(p *controller.Part) bool { return p.Began })
	if len(waiting) > 0 && began && !interrupted {
		u.updateReasons(ctx, waiting)
	}
	switch err := u.scheduler.controller.Outcome(u.parts); {
	case err != nil || len(waiting) == 0:
		return err
	case interrupted:
		return controller.Exit(engine.ExitInterrupted)
	case began:
		return controller.Exit(engine.ExitPartly)
	}
	return controller.Exit(engine.ExitRefused)
}

// updateReasons refreshes WhyNotRun of the waiting clusters, because this command's runs may have begun a soak or a hold.
func (u *Upgrade) updateReasons(ctx context.Context, waiting []*controller.Part) {
	rollout := u.scheduler.readRollout(ctx, u.members)
	u.scheduler.examineClusters(ctx, rollout, readWrite)
	for _, p := range waiting {
		m := lists.First(rollout, func(m schedule.Member) bool { return m.Cluster == p.Request.Cluster })
		switch verdict := rollout.Admission(m, u.selectedClusters); {
		case m.Pause.Covers(m.Now): // the pause remains the reason
		case verdict.Held(): // a person must resolve a problem; showHolds will print the advice
			p.WhyNotRun = verdict.Reason
			u.noteHold(rollout, verdict.Hold)
		case !verdict.SoakEnd.IsZero(): // the cluster waits for the end of a soak
			p.WhyNotRun = verdict.Reason
		}
	}
}
