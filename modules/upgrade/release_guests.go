package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// The return to service (type filling) uses the closing step for the guests of its drain record. A node that cannot run its
// guests does not return to service.

// closing returns the step for some guests of the drain record, or else for all.
func (f filling) closing(t module.Target, only ...guest.Guest) closing {
	c := newClosing(t)
	c.returning, c.mayStop = f.node, append([]string{}, f.args.MayStop...)
	c.start, c.move, c.awaitHA = f.args.Start, f.args.Move, max(f.args.Settle, time.Second)
	c.selects = func(id int, g asfound.Guest) bool {
		_, drained := f.l.Find(fmt.Sprint(g.Kind, ":", id))
		return drained && (only == nil || slices.ContainsFunc(only, func(g guest.Guest) bool { return g.ID == id }))
	}
	return c
}

// judgeGuests says why the guests of the drain record that were down when the cluster was read do not run.
func (f filling) judgeGuests(ctx context.Context, t module.Target) map[string]verdict.Verdict {
	isMissing := func(d ledgerGuest) bool {
		g, exists := f.guest(d.SID)
		runs, _ := f.w.Runs(g)
		return exists && !runs
	}
	if !slices.ContainsFunc(f.l.Guests, isMissing) {
		return nil
	}
	c, record := f.closing(t), readFound(ctx, t)
	addDrain(record, f.l)
	verdicts := map[string]verdict.Verdict{}
	for _, v := range c.judge(ctx, f.w, record, c.selected(record)).verdicts {
		verdicts[v.Guest.SID()] = v
	}
	return verdicts
}

// prove runs the closing step, and fails if a guest stays down or has failed to start on the node.
func (f filling) prove(ctx context.Context, t module.Target, only ...guest.Guest) error {
	if len(f.l.Guests) == 0 {
		return nil
	}
	editFound(ctx, t, f.w.Now, func(r *asfound.Record) { addDrain(r, f.l) })
	found, err := f.closing(t, only...).run(ctx)
	if err != nil {
		return err
	}
	var failedReturns []error
	for _, g := range found.Guests {
		if a := found.attempts[g.ID]; a.left == f.node && f.hasMigrated(g) {
			failedReturns = append(failedReturns, f.failedReturn(found, g, a.failure))
		}
	}
	if len(failedReturns) > 0 {
		return errors.Join(failedReturns...)
	}
	return f.refuseDown(t, found.down())
}

func (f filling) hasMigrated(g guest.Guest) bool {
	d, _ := f.l.Find(g.SID())
	return d.To != "" || d.ByHA
}

// rescue handles the failure of a guest's migration to the node. It always returns an error, which includes the outcome.
func (f filling) rescue(ctx context.Context, t module.Target, g guest.Guest, failure error) error {
	if ctx.Err() != nil {
		return failure
	}
	editFound(ctx, t, f.w.Now, func(r *asfound.Record) { addDrain(r, f.l) })
	c := f.closing(t, g)
	c.leaves, c.mayStop = f.node, []string{}
	found, err := c.run(ctx)
	if _, tried := found.attempts[g.ID]; err != nil || !tried {
		return errors.Join(failure, err)
	}
	return f.failedReturn(found, g, failure)
}

func (f filling) failedReturn(found guestStates, g guest.Guest, failure error) error {
	if v := found.of(g.ID); v.Cause != "" {
		// The advice precedes the details, whose commands need the tools that have just failed.
		return fmt.Errorf("%s is down: it failed while returning to %s\n"+
			"next: if an update of %[2]s is the cause, the rollback starts the guest: %[3]s\n"+
			"%w\nIt could not be started on another node either: %w", g, f.node, rollbacks.Command, failure, cmp.Or(found.attempts[g.ID].err, errors.New(v.Saw())))
	}
	now, _ := found.Guest(g.ID)
	return fmt.Errorf("%s failed while returning to %s, and was started again on %s: %s", g, f.node, now.Node, moves.FirstLine(failure))
}

// refuseDown records what was seen, and refuses the differences. An unknown cause says nothing about the node, and a paused VM
// is an incident, so only the end of the run reports these.
func (f filling) refuseDown(t module.Target, down []verdict.Verdict) error {
	const gate, want = "guests", "all guests that ran on the node running again"
	saw := func(all []verdict.Verdict) string { return strings.Join(lists.Map(all, verdict.Verdict.Saw), "; ") }
	refused := lists.Filter(down, func(v verdict.Verdict) bool {
		return v.Difference && v.Cause != asfound.Unknown && (v.Cause != asfound.Paused || v.Guest.Lock != "")
	})
	excused := lists.Filter(down, func(v verdict.Verdict) bool { return v.Excuse == "may_stop" })
	r := module.Reading{Gate: gate, Saw: cmp.Or(saw(slices.Concat(refused, excused)), "all guests are running"), Want: want, OK: len(refused)+len(excused) == 0}
	if len(refused) == 0 && len(excused) > 0 {
		r.Override = "may_stop = [" + strings.Join(lists.Map(excused, func(v verdict.Verdict) string { return fmt.Sprintf(`"%d"`, v.Guest.ID) }), ", ") + "]"
	}
	t.Record(f.node, r)
	if len(refused) == 0 {
		return nil
	}
	first := refused[0]
	look := fmt.Sprintf("%s status %d", first.Guest.Kind.Tool(), first.Guest.ID)
	if first.Guest.ByHA() {
		look = "ha-manager status; journalctl -u pve-ha-crm -u pve-ha-lrm"
	}
	cure := "wait for the guest's task"
	if fix := first.Fix(); fix != "" {
		cure = fmt.Sprintf("fix the cause, and run on %s: %s", first.Guest.Node, fix)
	}
	cure += "\nThen run pxrun resume. Only if the guest is meant to stay down, add its ID to the argument "
	return module.Refusals{module.WithFix(&module.Refusal{
		Host: f.node, Gate: "return " + f.node + " to service (" + gate + ")", Saw: saw(refused), Want: want, Look: look,
	}, permit.Attribute("may_stop").After(cure))}
}

// watchingHAStarts makes changes report the HA guests of the drain record that fail to start. The proof would find such
// a guest only after all migrations.
func (f filling) watchingHAStarts(changes []module.Change) []module.Change {
	restarting := lists.Filter(f.w.Guests, func(g guest.Guest) bool {
		if !g.ByHA() {
			return false
		}
		d, ran := f.l.Find(g.SID())
		return ran && (g.Kind == guest.CT || d.DownWithNode())
	})
	starts := moves.NewHAStarts(f.w.actor, restarting...)
	for i, change := range changes {
		changes[i].Apply = func(ctx context.Context, t module.Target) error {
			defer starts.Watch(ctx, t)()
			return change.Apply(ctx, t)
		}
	}
	return changes
}
