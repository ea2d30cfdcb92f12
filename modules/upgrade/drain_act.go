package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// retryPause is waited before a move is tried again.
const retryPause = 10 * time.Second

func (m *mover) run(ctx context.Context, t module.Target) error {
	if m.guest.Lock != "" {
		if err := m.awaitUnlocked(ctx, t, m.guest); err != nil {
			return err
		}
	}
	if err := m.doubts.await(ctx, m.to); err != nil {
		return err
	}
	own := &suspectMigration{guest: m.guest.String(), target: m.to, settled: make(chan struct{})}
	defer close(own.settled)
	err := m.attempts(ctx, t, func() { m.doubts.register(own) })
	own.failed = err != nil
	return err
}

// attempts moves the guest. taskFailed is called as soon as the task of an attempt has failed.
func (m *mover) attempts(ctx context.Context, t module.Target, taskFailed func()) error {
	var last error
	waited := false
	for try := 1; try <= m.args.Attempts; try++ {
		if last != nil {
			t.Warn(m.node, fmt.Sprintf("%s could not be migrated, trying again: %s", m.guest, moves.FirstLine(last)))
			if err := t.Sleep(ctx, retryPause); err != nil {
				return err
			}
		}
		j := m.job()
		j.Ran, j.TaskFailed = try > 1, taskFailed
		took, err := timed(ctx, t, m.w.actor, func() error { return j.Run(ctx, t) })
		record := module.Moved{Guest: m.guest.String(), From: m.node, To: m.to, Way: string(j.Way), Why: "drain", Took: took}
		if err == nil {
			t.Record(m.node, record)
			return m.w.recordBreak(ctx, t, m.guest, j, took, startLimit)
		}
		if j.Ran && errors.Is(err, moves.ErrStopped) && m.guest.Kind == guest.CT {
			return last // that attempt has shut it down
		}
		if why := whyMigrationIsObsolete(ctx, t, j, err, m.w.Now.Unix()); why != "" {
			t.Warn(m.node, why)
			return nil
		}
		record.Error = moves.FirstLine(err)
		t.Record(m.node, record)
		last = err
		if stalled, ok := errors.AsType[*moves.StallError](err); ok {
			return m.stall(ctx, t, stalled)
		}
		_, hangs := errors.AsType[*members.HungError](err)
		if lost, ok := errors.AsType[*members.LostError](err); ok && lost.Node == m.node {
			hangs = true // it takes the guest's lock with it
		}
		switch _, refused := errors.AsType[module.Refusals](err); {
		case ctx.Err() != nil || hangs || j.DownOnTarget:
			return err
		case refused && !waited && j.Has(guest.IsLocked):
			// A backup or a snapshot began since the node was looked at.
			waited = true
			if err := m.awaitUnlocked(ctx, t, m.guest); err != nil {
				return err
			}
			try--
		case refused:
			return err
		}
	}
	return last
}

// timed measures by the clock of a node, so that times are those of the cluster.
func timed(ctx context.Context, t module.Target, node string, do func() error) (time.Duration, error) {
	before := nodeTime(ctx, t, node)
	err := do()
	after := nodeTime(ctx, t, node)
	if before == 0 || after < before {
		return 0, err
	}
	return time.Duration(after-before) * time.Millisecond, err
}

// nodeTime is a node's clock in milliseconds; 0 if it cannot be told.
func nodeTime(ctx context.Context, t module.Target, node string) int64 {
	now, err := members.ReadClock(ctx, t, node)
	if err != nil {
		return 0
	}
	return now.UnixMilli()
}

// recordBreak reports for how long a guest did not answer while it moved. It fails if a container's start outlasts the limit.
func (w *world) recordBreak(ctx context.Context, t module.Target, g guest.Guest, j *moves.Move, took, limit time.Duration) error {
	switch {
	case j.Way == guest.Restart:
		return w.recordRestart(ctx, t, haMigration{sid: g.SID(), guest: g.String(), from: g.Node, to: j.Target, took: took}, limit)
	case j.Way == guest.Live && j.Frozen > 0:
		t.Record(j.Target, module.Downtime{Guest: g.String(), How: "live", Took: j.Frozen})
	}
	return nil
}

// stall deals with a machine whose move was ended since it would not have ended by itself.
func (m *mover) stall(ctx context.Context, t module.Target, stalled *moves.StallError) error {
	longer := permit.Attribute("move_timeout").After("increase ")
	if m.args.OnStall != "shutdown" {
		if m.args.Permanent {
			return permit.WithNextStep(stalled, longer.After("shut down the guest manually, or "))
		}
		thisGuest := permit.Map("guests", fmt.Sprint(m.guest.ID), "shutdown").After("set ")
		return permit.WithNextStep(stalled, permit.Join(", or ", longer, thisGuest, permit.Set("on_stall", "shutdown")))
	}
	if len(m.w.servers.Roles[m.guest.ID]) > 0 {
		why := "the on_stall setting does not shut down a guest that provides " + m.w.servers.Provides(m.guest.ID)
		return permit.WithNextStep(stalled, longer.After(why+"; "))
	}
	if err := m.awaitStall(ctx, t, m.guest); err != nil {
		return errors.Join(stalled, err)
	}
	t.Warn(m.node, fmt.Sprintf("the memory of %s changes faster than it can be copied: shutting down the VM instead (on_stall)", m.guest))
	l, err := readLedger(ctx, t, m.node)
	if err != nil {
		return err
	}
	if l == nil {
		return errors.New(m.node + ": " + ledgerFile + " no longer exists")
	}
	next := l.With([]ledgerGuest{{SID: m.guest.SID(), Guest: m.guest.String(), Fate: rolling.StopsIt}})
	if err := writeLedger(ctx, t, next); err != nil {
		return err
	}
	editFound(ctx, t, m.w.Now, func(r *asfound.Record) { addDrain(r, next) })
	return m.shutDown(ctx, t, m.guest)
}

// shutDownScript notes when the guest ($2, with the program $1, $3 in the HA manager) was stopped, and shuts it down within $4 seconds.
// The note stays if that fails: the guest may go down later. Under HA, the command would become a request that ends in a hard stop.
// A guest that somebody else has stopped, or is stopping, gets no note, so pxrun does not start it again.
// A second attempt keeps the first note if it meets a backup, whose QEMU may be all that runs.
var shutDownScript = guest.RunningFunc + haStateScript + `managed=$(ha_state "$3") || exit 1
[ "${managed:-ignored}" = ignored ] || { echo "it was put under HA in the meantime" >&2; exit 1; }
running=$(running_guests) || exit 1
printf '%s\n' "$running" | grep -qx "$3" || exit 0
if ! grep -qsE "^UPID(:[^:]*){4}:(qm|vz)(shutdown|stop):$2:[^ ]* [01]\$" /var/log/pve/tasks/active; then
	{ [ -e "` + stoppedNotes + `$3" ] && grep -qs '^lock: backup' "/etc/pve/qemu-server/$2.conf"; } ||
		{ mkdir -p ` + notesDir + ` && date +%s >"` + stoppedNotes + `$3"; } || exit 1
fi
"$1" shutdown "$2" --timeout "$4"`

// shutdownLimit is how long a shutdown with a timeout takes at most: pct waits twice (pve-container 6.1.10, LXC.pm, vm_stop).
func shutdownLimit(g guest.Guest, timeout time.Duration) time.Duration {
	timeout = cmp.Or(g.Startup.Down, timeout)
	if g.Kind == guest.CT {
		return 2*timeout + 5*time.Second
	}
	return timeout
}

func shutDownJob(g guest.Guest) string { return fmt.Sprintf("shutdown-%d", g.ID) }

// shutDownUnit is the unit in which a guest is shut down on a node.
func shutDownUnit(node string, g guest.Guest) string { return detach.Unit(node, shutDownJob(g)) }

// configLockWait is how long qm and pct wait for the lock of a config. A reboot holds it until the guest is down, and the
// cleanup after it for up to 30 seconds.
const configLockWait = 10 * time.Second

// shutdownError is the last line of a shutdown that has failed.
type shutdownError string

func (e shutdownError) Error() string { return string(e) }

// metALock holds for the lock of the config file, and for one in it.
func (e shutdownError) metALock() bool {
	return strings.Contains(string(e), "can't lock file") || strings.Contains(string(e), " is locked (")
}

// wasIgnored reports whether the guest was asked, and still ran when its time was over.
func (e shutdownError) wasIgnored() bool {
	return strings.Contains(string(e), "powerdown failed") || strings.Contains(string(e), "container did not stop")
}

// powerDown runs the shutdown of a guest apart from the connection: a guest goes down once it was asked to, whoever still waits for that.
func (e emptying) powerDown(ctx context.Context, t module.Target, g guest.Guest, c transport.Command) error {
	for waited := configLockWait; ; waited += configLockWait {
		r, err := t.Detach(ctx, e.node, module.Job{Name: shutDownJob(g), Command: c, Timeout: c.Timeout, ByName: true})
		if err != nil || r.Exit == 0 {
			return err
		}
		if failed := shutdownError(lastLine(r)); !failed.metALock() || waited > c.Timeout {
			return fmt.Errorf("%s: cannot shut down %s: %w", e.node, g, failed)
		}
		if err := e.awaitUnlocked(ctx, t, g); err != nil { // a backup may have begun since the last look
			return err
		}
	}
}

// deservesAnother reports whether a guest that still runs gets a second shutdown. After a success it has come up again,
// or that was the job of a run that was cut off. One that has ignored the request may have been booting.
func (e emptying) deservesAnother(ctx context.Context, t module.Target, g guest.Guest, timeout time.Duration, failed error) bool {
	if runs, _ := e.runs(ctx, t, g); !runs { // the wait that follows tells a failed read
		return false
	}
	if failed == nil {
		return true
	}
	if said, ok := errors.AsType[shutdownError](failed); !ok || !said.wasIgnored() {
		return false
	}
	young, _ := startedWithin(ctx, t, e.node, []guest.Guest{g}, timeout+bootsWithin) // else the failure stands
	return len(young) > 0
}

// shutDown stops a guest in order once nothing holds it, and proves that it does not run. It is never stopped hard.
func (e emptying) shutDown(ctx context.Context, t module.Target, g guest.Guest) error {
	if err := e.awaitUnlocked(ctx, t, g); err != nil {
		return err
	}
	timeout := cmp.Or(g.Startup.Down, e.args.Shutdown)
	c := transport.Command{
		Script: shutDownScript, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID), g.SID(), strconv.Itoa(int(timeout.Seconds()))},
		Mutates: true, Timeout: shutdownLimit(g, e.args.Shutdown) + time.Minute,
	}
	err := e.powerDown(ctx, t, g, c)
	if e.deservesAnother(ctx, t, g, timeout, err) {
		err = e.powerDown(ctx, t, g, c)
	}
	// What a program says of a shutdown counts less than whether the process is there.
	stopped := t.WaitFor(ctx, module.Condition{Name: g.String() + " has stopped", Timeout: timeout + time.Minute, Every: 2 * time.Second, Check: func(ctx context.Context) error {
		switch runs, failed := e.runs(ctx, t, g); {
		case failed != nil:
			return failed
		case runs && err != nil:
			return module.Fatal(fmt.Errorf("%w; the guest is still running, and pxrun never forces a stop\n"+
				"  check: %s status %d: the guest may still shut down later; if it does, start it again\n"+
				"  next: %s", err, g.Kind.Tool(), g.ID, e.args.failedShutdownAdvice()))
		case runs:
			return errors.New(g.String() + " is still running")
		}
		return nil
	}})
	if stopped != nil {
		return stopped
	}
	t.Record(e.node, module.Downtime{Guest: g.String(), How: "stopped", Least: true})
	return nil
}

// failedShutdownAdvice says how to get past a guest that does not shut down.
func (a drainArgs) failedShutdownAdvice() string {
	const manually = "shut down the guest manually"
	if a.Permanent {
		return manually
	}
	return manually + `, or give the guest the policy "leave": a reboot then powers the guest off, which can lose unsaved data`
}

// runs looks for a guest's process on the node.
func (e emptying) runs(ctx context.Context, t module.Target, g guest.Guest) (bool, error) {
	running, err := members.Read(ctx, t, e.node, guest.ReadRunning)
	_, runs := running[g.ID]
	return runs, err
}
