package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/pool"
)

// Families lists the schedule blocks that upgrade in waves.
func (s *Scheduler) Families() (names []string) {
	for _, d := range s.doc.Schedules {
		if d.Wave != nil {
			names = append(names, d.Family)
		}
	}
	return slices.Compact(names)
}

// Rollout reads how far the waves of a schedule block are, and examines the clusters that others wait for.
func (s *Scheduler) Rollout(ctx context.Context, family string) (schedule.Rollout, error) {
	members, err := s.Schedules(family)
	if err != nil {
		return nil, err
	}
	r := s.readRollout(ctx, members)
	s.examine(ctx, r)
	return r, nil
}

// readRollout reads the boards of all clusters at once. A run that a person has resumed counts as it has ended.
func (s *Scheduler) readRollout(ctx context.Context, members []schedule.Schedule) schedule.Rollout {
	return wait.All(members, maxConnections, func(sch schedule.Schedule) schedule.Member {
		w := s.worker(sch, nil)
		defer w.board.close()
		w.members = members
		return w.member(ctx)
	})
}

func (w *worker) member(ctx context.Context) schedule.Member {
	m := schedule.Member{Schedule: w.sch, Now: w.c.Now()}
	b, now, err := w.board.read(ctx)
	if err != nil {
		m.Unread = oneLine(w.c.Secrets.Redact(transport.Explain(err)))
		return m
	}
	e := b.Entry(w.sch.Name)
	record := w.openRun(ctx, w.sch, e, now)
	if o, ok := w.resumed(ctx, record); ok {
		e.Amend(o)
	} else if record != nil && record.State == journal.Running { // its claim may have ended long ago
		e.Take(schedule.Claim{Firing: schedule.Firing{Run: record.ID}}, now, schedule.Holder{Controller: record.LastBy()})
	}
	m.Entry, m.Round, m.Now = *e, b.Round(w.sch.Name), now
	return m
}

// examine notes what is wrong with the upgraded clusters that later ones wait for. It returns the versions that the
// first wave runs; nil unless all of it is done and unchanged.
func (s *Scheduler) examine(ctx context.Context, r schedule.Rollout) *module.TestedPackages {
	var awaited schedule.Rollout
	for _, m := range r {
		if !r.Stage(m).Done() {
			awaited = r.Before(m)
		}
	}
	states := make([]map[string]packages.State, len(awaited))
	stale, unwell := make([]string, len(awaited)), make([]string, len(awaited))
	p := pool.New().WithMaxGoroutines(maxConnections)
	for i, m := range awaited {
		if !r.Stage(m).Done() {
			continue
		}
		first := r.First(m)
		p.Go(func() {
			if unwell[i] = s.unwell(ctx, m.Schedule); !first {
				return
			}
			read, err := s.readPackages(ctx, m.Cluster)
			if err != nil {
				unwell[i] = cmp.Or(unwell[i], "the packages of cluster "+m.Cluster+" cannot be read")
			} else if stale[i] = staleness(m, read); stale[i] == "" {
				states[i] = read
			}
		})
	}
	p.Wait()
	for i := range awaited {
		r[i].Stale, r[i].Unwell = stale[i], unwell[i]
	}
	var names []string
	for i, m := range awaited {
		if r.First(m) {
			if names = append(names, m.Cluster); states[i] == nil {
				return nil
			}
		}
	}
	if names == nil {
		return nil
	}
	return testedBy("cluster "+strings.Join(names, ", "), states...)
}

// staleness is "" if a cluster still has the packages that its upgrade has left.
func staleness(m schedule.Member, states map[string]packages.State) string {
	switch m.Green.Versions {
	case versionsOf(states).Fingerprint():
		return ""
	case "":
		return "the upgrade of cluster " + m.Cluster + " has recorded no package versions"
	}
	return "the packages or running kernels of cluster " + m.Cluster + " have changed since its upgrade"
}

// unwell says what pxrun status finds wrong with a cluster. It leaves out readings, so that it stays the same while
// the trouble does.
func (s *Scheduler) unwell(ctx context.Context, sch schedule.Schedule) string {
	status := s.c.StatusOver(ctx, s.net, s.doc, s.Request(sch))
	var checks []string
	for _, f := range status.Report.Findings {
		if f.Severity == pve.Critical {
			checks = append(checks, strings.TrimSuffix(f.Check+" on "+f.Node, " on "))
		}
	}
	slices.Sort(checks)
	switch status.Code() {
	case engine.ExitDone:
		return ""
	case engine.ExitLeft:
		return "cluster " + sch.Cluster + " has a node out of service, or temporary changes of a run"
	}
	failed := cmp.Or(strings.Join(slices.Compact(checks), ", "), "connection")
	return fmt.Sprintf("cluster %s is not healthy (failed checks: %s)", sch.Cluster, failed)
}

const (
	// turnEvery paces the wait for other clusters, and examineEvery the looks at those that soak.
	turnEvery    = 30 * time.Second
	examineEvery = 2 * time.Minute
	// patience is how long a soak is waited for without a window.
	patience = time.Hour
)

// passedOver is a claim that it was not the turn of.
type passedOver struct {
	schedule.Turn
	// speaks says that this is the one cluster that reports the hold.
	speaks bool
}

// awaitTurn waits for the other clusters while that can lead to a run within the window, and enters the round. It
// sets w.passed if the claim may not start its run.
func (w *worker) awaitTurn(ctx context.Context, claim schedule.Claim) error {
	limit, told := cmp.Or(claim.Deadline, w.c.Now().Add(patience)), ""
	for examined := false; ; examined = true {
		r := w.readRollout(ctx, w.members)
		i := slices.IndexFunc(r, func(m schedule.Member) bool { return m.Name == w.sch.Name })
		t := r.Turn(r[i], w.chosen)
		idle := t.Held || !r.First(r[i]) && r.Stage(r[i]).Done()
		if t.Reason == "" || !t.Until.IsZero() || !examined && !idle { // examining costs far more than reading
			w.tested = w.examine(ctx, r)
			t = r.Turn(r[i], w.chosen)
		}
		if r.First(r[i]) {
			w.tested = nil
		}
		if t.Reason == "" && !claim.Deadline.IsZero() && !w.c.Now().Before(limit) {
			t.Reason = "its window closed before it could start"
		}
		if t.Reason == "" {
			if entered, err := w.enter(ctx, i, t.Round); entered || err != nil {
				return err
			}
			t.Reason, t.Soon = "another cluster has started", true
		}
		now := w.c.Now()
		inTime := now.Before(limit) || claim.Deadline.IsZero() && t.Soon
		if !inTime || !t.Soon && (t.Until.IsZero() || !t.Until.Before(limit)) {
			_, speaker := r.Held()
			late := !t.Held && r.First(r[i]) && !r.Stage(r[i]).Done() // the whole round waits for its next firing
			w.passed = &passedOver{t, late || t.Held && speaker == w.sch.Cluster}
			if late {
				w.passed.Reason = "the window of cluster " + w.sch.Cluster + " closed before it could start"
			}
			return nil
		}
		if t.Reason != told {
			w.c.View.Info(w.sch.Cluster + " waits: " + t.Reason)
		}
		if told = t.Reason; t.Soon && claim.Deadline.IsZero() {
			limit = now.Add(patience + turnEvery)
		}
		// Each cluster has its own pace, so that two which gave way to each other do not meet again.
		pause := turnEvery
		if !t.Soon {
			pause = min(examineEvery, t.Until.Sub(now))
		}
		if err := wait.Sleep(ctx, pause+time.Duration(i+1)*time.Second); err != nil {
			return err
		}
	}
}

// enter announces the run on the cluster's board, and then looks at the others again. Of two clusters that begin at
// the same moment at least one sees the other, so the limit of a wave holds without a common lock.
func (w *worker) enter(ctx context.Context, i, round int) (entered bool, err error) {
	announce := func(token string) error {
		return w.board.update(ctx, func(b *schedule.Board, now time.Time) error {
			if _, err := w.held(b); err != nil {
				return err
			}
			b.Enter(w.sch.Name, schedule.Round{Number: round, Entered: now, Token: token})
			return nil
		})
	}
	if err := announce(w.me.Token); err != nil {
		return false, err
	}
	r := w.readRollout(ctx, w.members)
	if t := r.Turn(r[i], w.chosen); t.Reason == "" && t.Round == round {
		return true, nil
	}
	return false, announce("")
}

// heldMessage tells once that the later waves do not go on.
func (w *worker) heldMessage(o schedule.Outcome) notify.Message {
	body := fmt.Sprintf("Wave %s and those after it wait: %s.\n"+
		"Once that is fixed, they start at their next scheduled time. Otherwise they wait for the first wave to run again.\n"+
		"See: %s\nand: %s", w.sch.Wave.Name, o.Reason, w.command("status"), w.command("schedule list", w.sch.Family))
	return notify.Message{
		ID: w.firingID(o.Due) + "/held", Moment: event.MomentAttention, Body: body,
		Subject: "pxrun: the waves of schedule " + w.sch.Family + " are held",
	}
}
