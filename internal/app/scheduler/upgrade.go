package scheduler

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/sourcegraph/conc/pool"
)

// Upgrade is a pass through the waves that a person has asked for. It uses the claims and rounds of a schedule, so
// that a command and a firing go on from each other.
type Upgrade struct {
	s       *Scheduler
	members []schedule.Schedule
	chosen  []string
	// scheduled says that the arguments, windows, blackouts and pauses of the schedule apply.
	scheduled bool
	parts     []*controller.Part
	// open are the clusters whose run of this round is resumed if it is unfinished.
	open map[string]bool
}

// UpgradeOf prepares an upgrade by the schedule of a block; nil if that has no waves.
func (s *Scheduler) UpgradeOf(family string) *Upgrade {
	if !slices.Contains(s.Families(), family) {
		return nil
	}
	u := &Upgrade{s: s, scheduled: true}
	u.members, _ = s.Schedules(family) // it exists
	for _, sch := range u.members {
		u.chosen = append(u.chosen, sch.Cluster)
	}
	return u
}

// Upgrade prepares an upgrade of some clusters with a runbook. allowed are all that the runbook is for; nil for any.
func (s *Scheduler) Upgrade(runbook string, clusters, allowed []string) (*Upgrade, error) {
	if r := s.site; len(r.Limit)+len(r.Only)+len(r.Tags)+len(r.SkipTags) > 0 {
		return nil, controller.Invalid("an upgrade in waves takes whole clusters and the whole runbook.\n" +
			"For a part, name one cluster with --cluster")
	}
	for _, family := range s.Families() {
		u := s.UpgradeOf(family)
		if u.members[0].Runbook == runbook && !slices.ContainsFunc(clusters, u.lacks) {
			u.chosen, u.scheduled = clusters, false
			return u, nil
		}
	}
	u := &Upgrade{s: s, chosen: clusters}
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
			return nil, controller.Invalid("the site upgrades in waves, and none has the cluster %s.\n"+
				"Add it to a wave, or upgrade it alone: --cluster %[1]s", cluster)
		}
	}
	return u, nil
}

func (u *Upgrade) lacks(cluster string) bool { return !slices.Contains(u.chosen, cluster) }

// Plan shows what the upgrade would do now. Clusters whose turn does not come within this command say why.
func (u *Upgrade) Plan(ctx context.Context, signals *controller.Interrupts) ([]*controller.Part, error) {
	r := u.s.readRollout(ctx, u.members)
	tested := u.s.examine(ctx, r)
	if slices.ContainsFunc(r, func(m schedule.Member) bool { return r.First(m) && !u.lacks(m.Cluster) }) && r.Over(u.chosen) {
		r, tested = r.Next(), nil
	}
	u.open = map[string]bool{}
	for _, m := range r {
		if u.lacks(m.Cluster) {
			continue
		}
		p := &controller.Part{Request: u.s.site, Note: "wave " + m.Wave.Name, Wave: len(r.Before(m))}
		if p.Request.Runbook, p.Request.Cluster = m.Runbook, m.Cluster; u.scheduled {
			p.Request = u.s.Request(m.Schedule)
		}
		stage := r.Stage(m)
		switch u.open[m.Cluster] = stage == schedule.Running || stage == schedule.Failed; {
		case stage.Done():
			p.Skip, p.Note = true, "upgraded in this round"
		case u.open[m.Cluster] && u.s.unfinished(ctx, m) != "":
			p.Skip, p.Later, p.Note = true, true, "resumes its unfinished run"
		case r.First(m):
			p.Held = u.outOfReach(r, m)
		default:
			p.Held, p.Request.Tested = u.outOfReach(r, m), tested
			if p.Later = tested == nil && p.Held == ""; p.Later {
				p.Note += ", planned again for the versions of wave " + r[0].Wave.Name
			}
		}
		u.parts = append(u.parts, p)
	}
	return u.parts, u.s.c.PlanMany(ctx, u.parts, signals)
}

// outOfReach says why this command will not get to a cluster; "" if it may.
func (u *Upgrade) outOfReach(r schedule.Rollout, m schedule.Member) string {
	if reason := m.Blocked(&m.Entry, m.Now); u.scheduled && reason != "" {
		return reason
	}
	for _, o := range r.Before(m) {
		switch stage := r.Stage(o); {
		case o.Unwell+o.Stale != "":
			return cmp.Or(o.Unwell, o.Stale)
		case stage == schedule.Soaking && o.Soaked().Sub(o.Now) > patience:
			return "wave " + o.Wave.Name + " soaks until " + m.Stamp(o.Soaked())
		case stage.Done():
		case u.lacks(o.Cluster):
			return "wave " + o.Wave.Name + " comes first"
		case o.Wave.Soak > patience:
			return "after wave " + o.Wave.Name + " and its soak of " + humanize.Span(o.Wave.Soak)
		}
	}
	return ""
}

// unfinished is the cluster's run that is under way, or has stopped halfway; "" if there is none.
func (s *Scheduler) unfinished(ctx context.Context, m schedule.Member) string {
	id := m.OpenRun(m.Now)
	if m.Claim != nil {
		id = cmp.Or(m.Claim.Run, id)
	}
	if id == "" {
		return ""
	}
	record, err := s.c.RecordOver(ctx, s.net, s.doc, s.Request(m.Schedule), id)
	if err != nil { // without a record it has changed nothing, and a new run finds the lease of one that lives
		return ""
	}
	if record.State == journal.Running || record.History.Status != event.Deferred && controller.Incomplete(record.Info, true) {
		return id
	}
	return ""
}

// Apply plans, asks once, and runs one wave after the other as far as the soaks allow.
func (u *Upgrade) Apply(ctx context.Context, signals *controller.Interrupts) error {
	parts, err := u.Plan(ctx, signals)
	if err != nil {
		return err
	}
	if err := u.s.c.AgreeMany(ctx, parts); err != nil {
		return err
	}
	fan := signals.Fan()
	var stopped atomic.Bool
	for i := range u.s.doc.Waves {
		wave := &u.s.doc.Waves[i]
		runs := pool.New().WithMaxGoroutines(wave.MaxParallel)
		for _, p := range parts {
			if !slices.Contains(wave.Clusters, p.Request.Cluster) || p.Skip && !p.Later || p.Held != "" || p.Code() != engine.ExitDone {
				continue
			}
			runs.Go(func() {
				if stopped.Load() || fan.Interrupted() {
					p.Held = "not started"
					return
				}
				p.Err = fan.Run(ctx, func(ctx context.Context, own *controller.Interrupts) error { return u.run(ctx, p, own) })
				if p.Err != nil || p.Held != "" {
					stopped.Store(true)
				}
			})
		}
		runs.Wait()
	}
	fan.Close()
	return u.end(ctx, fan.Interrupted())
}

// end shows what has become of each cluster. It is an error while one has yet to be upgraded.
func (u *Upgrade) end(ctx context.Context, interrupted bool) error {
	left := slices.DeleteFunc(slices.Clone(u.parts), func(p *controller.Part) bool { return p.Held == "" })
	if len(left) > 0 && !interrupted {
		r := u.s.readRollout(ctx, u.members)
		for _, p := range left {
			m := r[slices.IndexFunc(r, func(m schedule.Member) bool { return m.Cluster == p.Request.Cluster })]
			if t := r.Turn(m, u.chosen); t.Held || !t.Until.IsZero() {
				p.Held = t.Reason
			}
		}
	}
	switch err := u.s.c.Outcome(u.parts); {
	case err != nil || len(left) == 0:
		return err
	case interrupted:
		return controller.Exit(engine.ExitInterrupted)
	case slices.ContainsFunc(u.parts, func(p *controller.Part) bool { return p.Began }):
		return controller.Exit(engine.ExitPartly)
	}
	return controller.Exit(engine.ExitRefused)
}

// run takes the claim of one cluster, and starts or resumes its run.
func (u *Upgrade) run(ctx context.Context, p *controller.Part, signals *controller.Interrupts) error {
	own := *u.s
	own.c = u.s.c.For(p.Request.Cluster)
	sch := u.members[slices.IndexFunc(u.members, func(o schedule.Schedule) bool { return o.Cluster == p.Request.Cluster })]
	w := own.worker(sch, signals)
	defer w.board.close()
	if p.Later && !p.Skip {
		p.Request.Saved = nil
	}
	w.members, w.chosen, w.approved = u.members, u.chosen, &p.Request
	if !u.scheduled {
		w.sch.Arguments = u.s.site.Arguments
	}
	if p.Skip { // its plan was not shown, so a new run asks
		w.approved = nil
	}
	m, err := w.awaitOthers(ctx)
	if err != nil {
		return err
	}
	claim := schedule.Claim{Firing: schedule.Firing{StartedBy: w.c.Owner}}
	if u.open[sch.Cluster] {
		claim.Run = own.unfinished(ctx, m)
	}
	ended, _ := w.record(ctx, m.OpenRun(m.Now)) // if it cannot be read, the run counts as interrupted
	versions, done := w.leftBy(ctx, ended), false
	err = w.board.update(ctx, func(b *schedule.Board, now time.Time) error {
		e := b.Entry(sch.Name)
		if dead := e.Claim; dead != nil && !dead.Live(now) {
			o := schedule.Outcome{Firing: dead.Firing, Ended: now, Status: schedule.Interrupted, Versions: versions}
			if ended != nil && ended.ID == dead.Run && ended.State == journal.Over {
				o.Status = ended.History.Status
			}
			e.Settle(o)
		}
		if done = u.open[sch.Cluster] && (e.Green != nil || m.Green != nil); done {
			return nil
		}
		if other := b.Busy(now); other != "" {
			return refused("schedule %s is running on the cluster\nSee: %s", other, w.command("schedule list"))
		}
		if claim.Due = now; u.scheduled {
			claim.Deadline = sch.Deadline(now, now)
		}
		claim = e.Take(claim, now, w.me)
		return nil
	})
	if err == nil && !done {
		err = w.perform(ctx, claim)
	}
	if p.Began, p.Run = w.passed == nil, w.ran; w.passed != nil {
		p.Held = w.passed.Reason
	}
	return err
}

// awaitOthers waits while another process works on the cluster's upgrade. The claim of a dead one ends by itself.
func (w *worker) awaitOthers(ctx context.Context) (schedule.Member, error) {
	for told := false; ; told = true {
		m := w.member(ctx)
		if !m.Claim.Live(m.Now) {
			return m, nil
		}
		if !told {
			w.c.View.Info("waiting for " + m.Claim.Controller + ", which works on this cluster or has just stopped")
		}
		if err := wait.Sleep(ctx, watchEvery); err != nil {
			return m, err
		}
	}
}
