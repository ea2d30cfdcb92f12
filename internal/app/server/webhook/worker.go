package webhook

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

// maxWait keeps a push from taking effect when nobody expects it any more.
const maxWait = 12 * time.Hour

// worker works off the deliveries of one site.
type worker struct {
	cfg      Config
	hook     Hook
	checkout *checkout
	history  *history
	wake     chan struct{}
	// turn is held from the fetch until the run has begun. The sites of one checkout share it.
	turn chan struct{}
}

func (w *worker) run(ctx context.Context) {
	for ctx.Err() == nil {
		var changed <-chan struct{}
		var recheck <-chan time.Time
		if len(w.history.pending()) > 0 {
			changed, recheck = w.cfg.Fleet.Changed(), time.After(time.Minute)
			w.step(ctx)
		}
		select {
		case <-w.wake:
		case <-changed:
		case <-recheck:
		case <-ctx.Done():
		}
	}
}

// step handles all pending deliveries together, unless they have to wait. Only the one that names the head of the branch is acted on,
// whatever their order: that merges bursts, and disarms the replay of an old push.
func (w *worker) step(ctx context.Context) {
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
	case <-ctx.Done():
		return
	}
	batch := w.due(ctx)
	if len(batch) == 0 {
		return
	}
	head, err := w.checkout.fetch(ctx)
	current := slices.IndexFunc(batch, func(d Delivery) bool { return d.Commit == head })
	for i, d := range batch {
		switch {
		case err != nil:
			w.finish(ctx, d.failed(err))
		case i == current:
		case current >= 0 || w.checkout.precedes(ctx, d.Commit, head):
			w.finish(ctx, d.superseded(head))
		default:
			w.finish(ctx, d.failed(fmt.Errorf("the commit is not in %s; check that the webhook belongs to this repository", w.checkout.tracking)))
		}
	}
	if current >= 0 && w.filesInUse() == "" { // a run may have begun during the fetch
		w.finish(ctx, w.deliver(ctx, batch[current]))
	}
}

// due returns the deliveries that can be handled now, and records why the others cannot.
func (w *worker) due(ctx context.Context) (batch []Delivery) {
	obstacle := w.filesInUse()
	for _, d := range w.history.pending() {
		if time.Since(d.Received) > maxWait {
			w.finish(ctx, d.failed(fmt.Errorf("expired after %.0f hours: %s", maxWait.Hours(), cmp.Or(d.Reason, "the server was not running"))))
			continue
		}
		d.Reason = obstacle
		w.warnUnrecorded(w.history.update(d))
		if obstacle == "" {
			batch = append(batch, d)
		}
	}
	return batch
}

// errInUse means that a run has begun while a commit was tried.
var errInUse = errors.New("the files are in use")

// deliver checks a commit out and plans it. It returns the delivery with its outcome, or still pending.
func (w *worker) deliver(ctx context.Context, d Delivery) Delivery {
	err := w.checkout.fastForward(ctx, d.Commit, func() error {
		if err := w.try(ctx, d.Commit); err != nil {
			return err
		}
		if w.filesInUse() != "" {
			return errInUse
		}
		return nil
	})
	if errors.Is(err, errInUse) {
		return d
	} else if err != nil {
		return d.failed(err)
	}
	f := w.cfg.Fleet
	f.Reload(ctx)
	plan, err := f.StartPlan(d.author(), fleet.PlanRequest{Site: w.hook.Site, Runbook: w.hook.Runbook, Cluster: w.hook.Cluster})
	if err != nil {
		return d.failed(err)
	}
	d.Plan = plan.ID
	switch plan, err = f.AwaitPlan(ctx, plan.ID); {
	case err != nil:
		return d.failed(err)
	case plan.Error != "":
		return d.failed(errors.New(plan.Error))
	case plan.State == fleet.PlanEmpty:
		return d.settled(Unchanged, "")
	case w.hook.Action != ActionApply:
		return d.settled(Planned, "")
	}
	return w.apply(ctx, d, plan)
}

// apply looks at everything again, since planning takes time: the push may have been reverted, or a file edited.
func (w *worker) apply(ctx context.Context, d Delivery, plan fleet.Plan) Delivery {
	if head, err := w.checkout.fetch(ctx); err != nil {
		return d.failed(err)
	} else if head != d.Commit {
		return d.superseded(head)
	}
	if err := w.checkout.verify(ctx, d.Commit); err != nil {
		return d.failed(err)
	}
	risk := NeedsPerson(plan.Plan, plan.Outlook.UnknownArguments)
	if reason := cmp.Or(risk, w.siteInUse(w.hook.Site), w.leftInPlace(plan.Cluster)); reason != "" {
		return d.settled(Held, reason)
	}
	if err := w.cfg.Audit.Record(w.entry(d.settled(Starting, ""), access.Started)); err != nil {
		return d.failed(err)
	}
	if err := w.history.update(d.settled(Starting, "")); err != nil {
		return d.failed(err)
	}
	if _, err := w.cfg.Fleet.Apply(d.author(), plan.ID); err != nil {
		return d.failed(err)
	}
	plan, err := w.cfg.Fleet.AwaitPlan(ctx, plan.ID)
	switch d.Run = plan.Run; {
	case err != nil:
		return d.settled(Failed, err.Error())
	case plan.State != fleet.PlanApplied:
		return d.settled(Failed, plan.Error)
	}
	return d.settled(Started, "")
}

// finish records an outcome. A failure during a shutdown is none: the next server continues from what is on record.
func (w *worker) finish(ctx context.Context, d Delivery) {
	outcome, level := access.Done, slog.LevelInfo
	switch {
	case d.State == Pending, d.State == Failed && ctx.Err() != nil:
		return
	case d.State == Failed:
		outcome, level = access.Failed, slog.LevelError
	case d.State == Held:
		outcome, level = access.Refused, slog.LevelWarn
	case d.State == Superseded:
		outcome = access.Refused
	}
	w.cfg.Log.Log(ctx, level, "a push was handled", "site", w.hook.Site, "commit", d.Commit, "state", d.State, "reason", d.Reason)
	w.warnUnrecorded(errors.Join(w.cfg.Audit.Record(w.entry(d, outcome)), w.history.update(d)))
	if d.State == Held || d.State == Failed && d.Run == "" { // a run sends its own messages
		w.reportUnapplied(ctx, d)
	}
}

// reportUnapplied sends one message for each commit and cause.
func (w *worker) reportUnapplied(ctx context.Context, d Delivery) {
	what, outcome := "was not updated from git", "failed"
	effect := "Schedules continue with the old files."
	if w.checkout.precedes(ctx, d.Commit, "HEAD") {
		what = "was updated from git, but the push failed"
		effect = "Schedules use the new files. Runbook " + w.hook.Runbook + " was not applied."
	}
	if d.State == Held {
		what, outcome = "was updated from git, but its plan needs an administrator", "is held"
		effect += " Review and apply its plan on the web page."
	}
	w.cfg.Fleet.Notify(ctx, w.hook.Site, notify.Message{
		ID: fmt.Sprintf("push/%s/%.8x", d.Commit, sha256.Sum256([]byte(d.Reason))), Event: event.MomentAttention,
		Subject: "pxrun: site " + w.hook.Site + " " + what,
		Body:    fmt.Sprintf("The push of commit %.12s %s: %s\n%s", d.Commit, outcome, d.Reason, effect),
	})
}

func (w *worker) warnUnrecorded(err error) {
	if err != nil {
		w.cfg.Log.Error("cannot save the state of a push", "site", w.hook.Site, "error", err)
	}
}

func (w *worker) person() access.Person {
	return access.Person{Name: "webhook " + w.hook.Site, Via: "signature"}
}

// entry takes its ID from the plan, if there is one, so that the start and the outcome of an apply share it.
func (w *worker) entry(d Delivery, outcome access.Outcome) access.Entry {
	details := map[string]string{"commit": d.Commit, "state": string(d.State), "runbook": w.hook.Runbook, "plan": d.Plan, "run": d.Run}
	maps.DeleteFunc(details, func(_, value string) bool { return value == "" })
	return access.Entry{ID: d.Plan, Act: "webhook." + w.hook.Action, Outcome: outcome, Person: w.person(), Target: w.hook.Site, Reason: d.Reason, Details: details}
}
