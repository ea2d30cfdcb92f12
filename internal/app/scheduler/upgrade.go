package scheduler

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/sourcegraph/conc/pool"
)

// Upgrade is a manually started upgrade of several clusters in waves. It uses the same claims and rounds as a
// schedule, so manual and scheduled runs can continue each other's work.
type Upgrade struct {
	scheduler        *Scheduler
	members          []schedule.Schedule
	selectedClusters []string
	// scheduled says that the windows and blackouts of the schedule apply. Its pauses always do.
	scheduled bool
	parts     []*controller.Part
	// begun are the clusters whose run of this round is resumed if it is unfinished.
	begun map[string]bool
	// omitsClusters is true if unreachable, paused or disabled clusters were removed from members.
	omitsClusters bool

	mu    sync.Mutex
	holds []rolloutHold
}

// UpgradeOf prepares an upgrade by the schedule of a block; nil if that has no waves.
func (s *Scheduler) UpgradeOf(family string) *Upgrade {
	if !slices.Contains(s.Families(), family) {
		return nil
	}
	u := &Upgrade{scheduler: s, scheduled: true}
	u.members, _ = s.Schedules(family) // it exists
	for _, sch := range u.members {
		u.selectedClusters = append(u.selectedClusters, sch.Cluster)
	}
	return u
}

// Upgrade prepares an upgrade of some clusters with a runbook. allowed are all that the runbook is for; nil for any.
func (s *Scheduler) Upgrade(runbook string, clusters, allowed []string) (*Upgrade, error) {
	if r := s.site; len(r.Limit)+len(r.Only)+len(r.Tags)+len(r.SkipTags) > 0 {
		return nil, controller.Invalid("an upgrade in waves always runs the whole runbook on whole clusters.\n" +
			"To run only a part, select one cluster with --cluster")
	}
	s.applying = clusters
	for _, family := range s.Families() {
		u := s.UpgradeOf(family)
		if u.members[0].Runbook == runbook && !slices.ContainsFunc(clusters, u.isUnselected) {
			u.selectedClusters, u.scheduled = clusters, false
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

// Plan shows what the upgrade would do now, and why it would not reach some clusters.
func (u *Upgrade) Plan(ctx context.Context, signals *controller.Interrupts) ([]*controller.Part, error) {
	err := u.plan(ctx, signals, false)
	if err == nil {
		u.showHolds()
	}
	return u.parts, err
}

// plan plans the selected clusters. If keep is true, it also stores incidents and their acceptances on the clusters.
func (u *Upgrade) plan(ctx context.Context, signals *controller.Interrupts, keep bool) error {
	r, leaders := u.readClusters(ctx, keep)
	u.propagateBlockedVersions(ctx, r, keep)
	leads := slices.ContainsFunc(r, func(m schedule.Member) bool { return r.First(m) && !u.isUnselected(m.Cluster) })
	if leads && r.Over(u.selectedClusters) {
		for _, m := range r {
			if m.Stale != "" {
				u.scheduler.controller.View.Warn("starting a new round, with a new soak: " + m.Stale)
			}
		}
		r, leaders = r.Next(), nil
	}
	u.begun = map[string]bool{}
	for _, m := range r {
		if !u.isUnselected(m.Cluster) {
			u.parts = append(u.parts, u.newPart(ctx, r, m, leaders))
		}
	}
	if keep {
		return u.scheduler.controller.PlanManyToApply(ctx, u.parts, signals)
	}
	return u.scheduler.controller.PlanMany(ctx, u.parts, signals)
}

// readClusters reads and examines all clusters. It drops those that are absent (see Rollout.Absent) and not selected.
func (u *Upgrade) readClusters(ctx context.Context, keep bool) (schedule.Rollout, []firstWaveCluster) {
	all := u.scheduler.readRollout(ctx, u.members)
	leaders := u.scheduler.examineClusters(ctx, all, keep)
	r := all.Without(u.selectedClusters)
	if len(r) == len(all) {
		return r, leaders
	}
	for _, m := range all {
		stays := slices.ContainsFunc(r, func(o schedule.Member) bool { return o.Cluster == m.Cluster })
		if !stays && m.Unread != "" {
			u.scheduler.controller.View.Warn("cluster " + m.Cluster + " cannot be read. The round continues without this cluster")
		}
	}
	u.members, u.omitsClusters = lists.Map(r, func(m schedule.Member) schedule.Schedule { return m.Schedule }), true
	return r, u.scheduler.examineClusters(ctx, r, keep)
}

// newPart prepares one cluster for planning, or marks it as skipped or on hold.
func (u *Upgrade) newPart(ctx context.Context, r schedule.Rollout, m schedule.Member, leaders []firstWaveCluster) *controller.Part {
	p := &controller.Part{Request: u.scheduler.Request(m.Schedule), Note: "wave " + m.Wave.Name, Wave: len(r.Before(m))}
	stage := r.Stage(m)
	if stage.Done() {
		p.Skip, p.Note = true, "already upgraded in this round"
		return p
	}
	u.begun[m.Cluster] = stage == schedule.Running || stage == schedule.Failed
	hold := r.Hold(m, u.selectedClusters)
	if m.Pause.Covers(m.Now) {
		hold = m.PauseHold()
	}
	switch {
	case hold.Cause != schedule.NoHold:
		p.Held = hold.Reason
		u.noteHold(r, hold)
	case u.begun[m.Cluster] && u.scheduler.unfinishedRunID(ctx, m) != "":
		p.Skip, p.Later, p.Note = true, true, "resumes its unfinished run"
		return p
	default:
		p.Held = u.whyNotReached(r, m)
	}
	if r.First(m) {
		return p
	}
	p.Request.Tested = u.scheduler.testedFor(ctx, m.Cluster, leaders)
	if leaders == nil && p.Held == "" {
		p.Later = true
		p.Note += ", will be planned again with the versions of wave " + r[0].Wave.Name
	}
	return p
}

// noteHold saves a hold, whose advice is shown at the end of the command. Of two holds with the same reason, it
// prefers the one that blocks another cluster.
func (u *Upgrade) noteHold(r schedule.Rollout, h schedule.Hold) {
	u.mu.Lock()
	defer u.mu.Unlock()
	i := slices.IndexFunc(u.holds, func(o rolloutHold) bool { return o.Reason == h.Reason })
	if i < 0 {
		u.holds = append(u.holds, rolloutHold{h, r})
	} else if known := u.holds[i]; known.By.Cluster == known.Of.Cluster {
		u.holds[i] = rolloutHold{h, r}
	}
}

type rolloutHold struct {
	schedule.Hold
	rollout schedule.Rollout
}

func (u *Upgrade) showHolds() {
	for _, h := range u.holds {
		lasts := slices.ContainsFunc(u.parts, func(p *controller.Part) bool { return p.Held == h.Reason })
		if lasts { // else a run of this command has ended it
			u.scheduler.controller.View.Warn(h.Of.Cluster + " is on hold: " + u.scheduler.explainHold(h.rollout, h.Hold))
		}
	}
}

// whyNotReached returns the reason why this command will not reach a cluster that is not on hold, or "".
func (u *Upgrade) whyNotReached(r schedule.Rollout, m schedule.Member) string {
	if reason := m.Blocked(&m.Entry, m.Now); u.scheduled && reason != "" {
		return reason
	}
	for _, o := range r.Before(m) {
		switch stage := r.Stage(o); {
		case stage == schedule.Soaking && o.Soaked().Sub(o.Now) > schedule.ShortSoak:
			return "wave " + o.Wave.Name + " soaks until " + m.Stamp(o.Soaked())
		case stage.Done():
		case u.isUnselected(o.Cluster):
			return "wave " + o.Wave.Name + " must be upgraded first: add " + o.Cluster + " to --cluster"
		case o.Wave.Soak > schedule.ShortSoak:
			return "waits for wave " + o.Wave.Name + " and its soak of " + humanize.Span(o.Wave.Soak)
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
	halfway := record.History.Status != event.Deferred && controller.Incomplete(record.Info, true) && s.describeReplacement(record) == ""
	if halfway || record.State == journal.Running {
		return id
	}
	return ""
}

// Apply plans, asks once, and runs one wave after the other as far as the soaks allow.
func (u *Upgrade) Apply(ctx context.Context, signals *controller.Interrupts) error {
	if err := u.plan(ctx, signals, true); err != nil {
		return err
	}
	defer u.showHolds()
	if err := u.scheduler.controller.AgreeMany(ctx, u.parts); err != nil {
		return err
	}
	fan := signals.Fan()
	var stopped atomic.Bool
	for _, wave := range u.scheduler.doc.Waves {
		for _, begun := range []bool{true, false} { // a cluster that has failed holds the rest of its wave
			runs := pool.New().WithMaxGoroutines(wave.MaxParallel)
			for _, p := range u.partsToRun(wave, begun) {
				runs.Go(func() {
					if stopped.Load() || fan.Interrupted() {
						p.Held = "not started"
						return
					}
					p.Err = fan.Run(ctx, func(ctx context.Context, own *controller.Interrupts) error { return u.runCluster(ctx, p, own) })
					if p.Err != nil || p.Held != "" {
						stopped.Store(true)
					}
				})
			}
			runs.Wait()
		}
	}
	fan.Close()
	return u.reportOutcome(ctx, fan.Interrupted())
}

// partsToRun returns the runnable parts of a wave. begun selects either those that have begun in this round, or the
// others.
func (u *Upgrade) partsToRun(wave schedule.Wave, begun bool) []*controller.Part {
	return lists.Filter(u.parts, func(p *controller.Part) bool {
		wanted := !p.Skip || p.Later
		free := p.Held == "" && p.Code() == engine.ExitDone
		return wanted && free && u.begun[p.Request.Cluster] == begun && slices.Contains(wave.Clusters, p.Request.Cluster)
	})
}

// updateReasons says what the clusters that are left wait for, now that others have run.
func (u *Upgrade) updateReasons(ctx context.Context, left []*controller.Part) {
	r := u.scheduler.readRollout(ctx, u.members)
	u.scheduler.examineClusters(ctx, r, true)
	for _, p := range left {
		m := lists.First(r, func(m schedule.Member) bool { return m.Cluster == p.Request.Cluster })
		switch turn := r.Turn(m, u.selectedClusters); {
		case m.Pause.Covers(m.Now):
		case turn.Held():
			p.Held = turn.Reason
			u.noteHold(r, turn.Hold)
		case !turn.Until.IsZero():
			p.Held = turn.Reason
		}
	}
}

// reportOutcome shows the result of each cluster. It returns an error if any cluster still needs the upgrade.
func (u *Upgrade) reportOutcome(ctx context.Context, interrupted bool) error {
	left := lists.Filter(u.parts, func(p *controller.Part) bool { return p.Held != "" })
	began := slices.ContainsFunc(u.parts, func(p *controller.Part) bool { return p.Began })
	if len(left) > 0 && began && !interrupted {
		u.updateReasons(ctx, left)
	}
	switch err := u.scheduler.controller.Outcome(u.parts); {
	case err != nil || len(left) == 0:
		return err
	case interrupted:
		return controller.Exit(engine.ExitInterrupted)
	case began:
		return controller.Exit(engine.ExitPartly)
	}
	return controller.Exit(engine.ExitRefused)
}

// runCluster takes the claim of one cluster, and starts or resumes its run.
func (u *Upgrade) runCluster(ctx context.Context, p *controller.Part, signals *controller.Interrupts) error {
	own := *u.scheduler
	own.controller = u.scheduler.controller.For(p.Request.Cluster)
	sch := u.members[slices.IndexFunc(u.members, func(o schedule.Schedule) bool { return o.Cluster == p.Request.Cluster })]
	w := own.newWorker(sch, signals)
	defer w.board.close()
	if p.Later && !p.Skip {
		p.Request.Saved = nil
	}
	w.members, w.selectedClusters, w.approved = u.members, u.selectedClusters, &p.Request
	w.omitsClusters = u.omitsClusters
	if p.Skip { // its plan was not shown, so a new run asks
		w.approved = nil
	}
	m, err := w.awaitOtherClaim(ctx)
	if err != nil {
		return err
	}
	claim := schedule.Claim{Firing: schedule.Firing{StartedBy: w.controller.Owner}}
	if u.begun[sch.Cluster] {
		claim.Run = own.unfinishedRunID(ctx, m)
	}
	ended, _ := w.readRunRecord(ctx, m.OpenRun(m.Now)) // if it cannot be read, the run counts as interrupted
	versions, done := w.fingerprintAfter(ctx, ended), false
	err = w.board.update(ctx, func(b *schedule.Board, now time.Time) error {
		e := b.Entry(sch.Name)
		if dead := e.Claim; dead != nil && !dead.Live(now) {
			o := schedule.Outcome{Firing: dead.Firing, Ended: now, Status: schedule.Interrupted, Versions: versions}
			if ended != nil && ended.ID == dead.Run && ended.State == journal.Over {
				o.Status = ended.History.Status
			}
			e.Settle(o)
		}
		if done = u.begun[sch.Cluster] && (e.Green != nil || m.Green != nil); done {
			return nil
		}
		if other := b.Busy(now); other != "" {
			return refused("schedule %s is running on the cluster\nSee: %s", other, w.command("schedule list"))
		}
		claim.Due = now
		if u.scheduled {
			claim.Deadline = sch.Deadline(now, now)
		}
		claim = e.Take(claim, now, w.claimant)
		return nil
	})
	if err == nil && !done {
		err = w.runClaim(ctx, claim)
	}
	p.Began, p.Run = w.skippedByWave == nil, w.lastRunID
	if w.skippedByWave == nil {
		return err
	}
	p.Held = w.skippedByWave.Reason
	if w.skippedByWave.Held() {
		u.noteHold(w.skippedByWave.rollout, w.skippedByWave.Hold)
	} else {
		w.controller.View.Warn("not started: " + p.Held)
	}
	return err
}
