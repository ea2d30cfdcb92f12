package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// deadGuest is a guest that ran on the node when it was taken out of service, and does not run now.
type deadGuest struct {
	guest guest.Guest
	saw   string
	// helped says that the HA manager may start it still, lasting that nothing starts it but a person.
	helped, lasting bool
	// stopped says that its node has told so.
	stopped bool
	// inBackup says that a running backup has locked the guest, and will not restart it.
	inBackup bool
}

// startable reports whether the guest is down, and pxrun may start it. The start waits for a backup if it must.
func (d deadGuest) startable() bool {
	return d.stopped && !d.guest.ByHA() && (d.guest.Lock == "" || d.inBackup)
}

// awaitsHAStart reports whether the guest is down, and the HA manager may still start it.
func (d deadGuest) awaitsHAStart() bool { return d.stopped && d.helped }

// findDeadGuests is deadGuests with inBackup set, for which it reads the running tasks of the nodes.
func findDeadGuests(ctx context.Context, t module.Target, l ledger, site *guest.Site) []deadGuest {
	dead := deadGuests(l, site)
	for i, d := range dead {
		if d.stopped && d.guest.Lock == "backup" {
			dead[i].inBackup = isLockedByRunningTask(ctx, t, d.guest) && !isShutDownByBackup(ctx, t, d.guest)
		}
	}
	return dead
}

// deadGuests are the guests of a ledger that do not run, wherever they are. Guests that are gone, and those that somebody has told the HA
// manager to stop, are as somebody wants them.
func deadGuests(l ledger, site *guest.Site) []deadGuest {
	var out []deadGuest
	for _, d := range l.Guests {
		i := slices.IndexFunc(site.Guests, func(g guest.Guest) bool { return g.SID() == d.SID })
		if i < 0 {
			continue
		}
		g := site.Guests[i]
		state := ""
		if g.ByHA() {
			if g.Managed.State == "stopped" || g.Managed.State == "disabled" {
				continue
			}
			state = g.Managed.Service.State
		}
		runs, known := site.Runs(g)
		locked := ""
		if g.Lock != "" {
			locked = ", and is locked (" + g.Lock + ")"
		}
		switch {
		case state == "error":
			out = append(out, deadGuest{guest: g, saw: fmt.Sprintf("%s is in state error on %s%s: the HA manager has stopped retrying", g, g.Node, locked), lasting: true})
		case !known:
			out = append(out, deadGuest{guest: g, saw: fmt.Sprintf("cannot determine whether %s is running on %s", g, g.Node), helped: true})
		case !runs:
			saw := fmt.Sprintf("%s is not running on %s%s", g, g.Node, locked)
			out = append(out, deadGuest{guest: g, saw: saw, helped: g.ByHA(), stopped: true})
		}
	}
	return out
}

// standsStill is for how long a guest may not run that nobody starts but a person: containers restart by themselves.
const standsStill = time.Minute

// prove sees that all guests that ran on the node when it was taken out of service run, wherever they are now.
func (f filling) prove(ctx context.Context, t module.Target) error {
	if len(f.l.Guests) == 0 {
		return nil
	}
	var dead []deadGuest
	look := func(ctx context.Context) error {
		site, err := readGuestsOf(ctx, t, f.w.actor, f.l)
		if err != nil {
			return err
		}
		dead = slices.DeleteFunc(findDeadGuests(ctx, t, f.l, site), func(d deadGuest) bool { return f.explained(ctx, t, d) })
		if len(dead) == 0 {
			return findPausedMigration(ctx, t, f.l, site)
		}
		failed := errors.New(strings.Join(sawOf(dead), "; "))
		if slices.ContainsFunc(dead, func(d deadGuest) bool { return d.lasting }) {
			return module.Fatal(failed)
		}
		return failed
	}
	wait := func(limit time.Duration) error {
		return t.WaitFor(ctx, module.Condition{Name: "the guests of " + f.node + " are running", Timeout: limit, Every: 2 * time.Second, Check: look})
	}
	err := wait(standsStill)
	var failedReturns error
	if err != nil && ctx.Err() == nil {
		var again bool
		if again, failedReturns = f.restartDead(ctx, t, dead); again {
			err = wait(standsStill)
		}
	}
	if err != nil && len(dead) > 0 && !slices.ContainsFunc(dead, func(d deadGuest) bool { return !d.helped }) {
		err = wait(max(f.args.Settle, time.Second))
	}
	if err != nil && (ctx.Err() != nil || len(dead) == 0) {
		return errors.Join(failedReturns, err)
	}
	if slices.ContainsFunc(dead, func(d deadGuest) bool { return d.lasting }) {
		failedReturns = errors.Join(failedReturns, f.rescueHAGuests(ctx, t, dead))
		_ = wait(standsStill) // judgeDead names the guests that stay down
	}
	if err := f.judgeDead(t, dead); err != nil {
		return err
	}
	return failedReturns
}

// findPausedMigration fails for a VM that has a process, but that an interrupted migration has left paused.
func findPausedMigration(ctx context.Context, t module.Target, l ledger, site *guest.Site) error {
	for _, g := range site.Guests {
		if _, ran := l.Find(g.SID()); !ran || g.Lock != "migrate" || g.Kind != guest.VM {
			continue
		}
		if state, _ := moves.QEMUState(ctx, t, g.Node, g.ID); state != "running" && state != "stopped" {
			return orphanedLockError(ctx, t, g)
		}
	}
	return nil
}

// explained reports whether a guest is down because a person or a running task has stopped it, or as accepted.
func (f filling) explained(ctx context.Context, t module.Target, d deadGuest) bool {
	if !d.stopped {
		return false
	}
	was, _ := f.l.Find(d.guest.SID())
	byHand, _ := stoppedOnPurpose(ctx, t, d.guest, f.l.Since, f.node, was.To) // in doubt it has to run
	if byHand || mayStayDown(t, f.l, d.guest) {
		return true
	}
	return !d.startable() && isLockedByRunningTask(ctx, t, d.guest)
}

// restartDead starts the guests that have stopped since the release was planned. again reports whether any of them may
// run now. The error names the guests that have migrated back and do not start on the node.
func (f filling) restartDead(ctx context.Context, t module.Target, dead []deadGuest) (again bool, failedReturns error) {
	queue := &moves.StartQueue{Servers: f.w.servers}
	for _, d := range dead {
		if !d.startable() || slices.Contains(f.args.MayStop, strconv.Itoa(d.guest.ID)) {
			continue
		}
		t.Warn(d.guest.Node, d.saw+": starting it again")
		queue.Add(d.guest, func(ctx context.Context, t module.Target, onLocked func()) error {
			return f.startOrRescue(ctx, t, d.guest, onLocked)
		})
	}
	for _, start := range queue.Starts {
		err := start.Run(ctx, t)
		returned := f.returnedFrom(start.Guest) != ""
		if returned {
			failedReturns = errors.Join(failedReturns, err)
		}
		again = again || returned || err == nil
	}
	return again, failedReturns
}

func sawOf(dead []deadGuest) []string {
	out := make([]string, len(dead))
	for i, d := range dead {
		out[i] = d.saw
	}
	return out
}

// judgeDead records what was seen, and refuses what no policy allows.
func (f filling) judgeDead(t module.Target, dead []deadGuest) error {
	const gate, want = "guests", "all guests that ran on the node running again"
	var refused, borne []deadGuest
	var named []string
	for _, d := range dead {
		if id := strconv.Itoa(d.guest.ID); slices.Contains(f.args.MayStop, id) {
			borne, named = append(borne, d), append(named, strconv.Quote(id))
			continue
		}
		refused = append(refused, d)
		if d.stopped || d.lasting {
			moves.RecordFailedStart(t, d.guest.Node, d.guest, errors.New(d.saw))
		}
	}
	r := module.Reading{Gate: gate, Saw: "all guests are running", Want: want, OK: len(dead) == 0}
	if len(dead) > 0 {
		r.Saw = strings.Join(sawOf(dead), "; ")
	}
	if len(refused) == 0 && len(borne) > 0 {
		r.Override = "may_stop = [" + strings.Join(named, ", ") + "]"
	}
	t.Record(f.node, r)
	if len(refused) == 0 {
		return nil
	}
	g := refused[0].guest
	look, cure := fmt.Sprintf("%s status %d", g.Kind.Tool(), g.ID), fmt.Sprintf("start the guest (%s start %d)", g.Kind.Tool(), g.ID)
	if g.ByHA() {
		look = "ha-manager status; journalctl -u pve-ha-crm -u pve-ha-lrm"
		if refused[0].lasting {
			cure = fmt.Sprintf("fix the cause, run ha-manager set %s --state disabled, and wait until the guest has stopped. "+
				"Then repeat the command with --state started", g.SID())
		}
	}
	if g.Lock != "" {
		cure = fmt.Sprintf("if no task is running for the guest, remove the lock (%s unlock %d) and %s", g.Kind.Tool(), g.ID, cure)
	}
	cure += ", then pxrun resume\nOnly if the guest is meant to stay down, add its ID to the argument "
	return module.Refusals{module.WithFix(&module.Refusal{
		Host: f.node, Gate: "return " + f.node + " to service (" + gate + ")", Saw: strings.Join(sawOf(refused), "; "), Want: want, Look: look,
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
