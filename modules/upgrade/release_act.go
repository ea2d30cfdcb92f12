package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// leaveMaintenance ends the maintenance, confirms that it is gone, and waits for the guests that come back by themselves.
func (f filling) leaveMaintenance(ctx context.Context, t module.Target, others *overlap) (failure error) {
	if err := f.refuseHAContainers(); err != nil {
		return module.Untouched(err)
	}
	if err := f.awaitReturns(ctx, t, gates.BackupWait(t), lists.Filter(f.w.Guests, f.returnsByHA)...); err != nil {
		return module.Untouched(err)
	}
	v := &evacuation{node: f.node, actor: f.w.actor, running: map[int]guest.Kind{}}
	before, err := v.read(ctx, t)
	if err != nil {
		return err
	}
	for _, g := range f.w.Guests {
		if before.Manager.Services[g.SID()].MaintenanceNode != f.node {
			continue
		}
		if err := f.syncHAReplica(ctx, t, g); err != nil {
			return module.Untouched(err)
		}
		if err := moves.RemoveUIDFor(ctx, t, f.w.Site, g, f.node); err != nil {
			return module.Untouched(err)
		}
		if g.Kind == guest.CT {
			v.expected = append(v.expected, rolling.Plan{ID: g.ID, Kind: g.Kind, Name: g.Name, Way: guest.Restart})
		}
	}
	if err := v.maintenance(ctx, t, "disable", before); err != nil {
		return err
	}
	others.offer(len(f.awayForMaintenance(before)))
	err = t.WaitFor(ctx, module.Condition{Name: f.node + " is out of maintenance", Timeout: takeUpWithin, Every: haEvery, Check: func(ctx context.Context) error {
		s, err := v.read(ctx, t)
		if err != nil {
			return err
		}
		lrm := s.LRMs[f.node]
		switch {
		case slices.Contains(s.Manager.Maintenance, f.node) || s.Manager.Nodes[f.node] != "online":
			return fmt.Errorf("the HA manager reports the node as %s (check: ha-manager status)", s.Manager.Nodes[f.node])
		case lrm.Mode != "active":
			return fmt.Errorf("the node's HA agent is in mode %s (check: systemctl status pve-ha-lrm)", lrm.Mode)
		}
		return v.writes(ctx, t, s)
	}})
	if err != nil {
		return err
	}
	defer func() { failure = f.w.recordMigrationDowntimes(ctx, t, v.migrated, f.args.Start, failure) }()
	if err := f.haHome(ctx, t, v, before); err != nil {
		return err
	}
	others.offer(0)
	f.awaitHAContainers(ctx, t, v)
	return nil
}

// syncHAReplica prepares the return of an HA guest. A disabled job is only a warning, because the drain's migration has synced it,
// and a VM keeps running if its migration fails. A container's failed sync keeps the node in maintenance: the HA manager
// would stop the container for a migration that must fail, and under a rule it would do so again and again.
func (f filling) syncHAReplica(ctx context.Context, t module.Target, g guest.Guest) error {
	err := moves.SyncReplica(ctx, t, f.w.Site, g, f.node, f.args.Move)
	_, jobIsDisabled := errors.AsType[module.Refusals](err)
	if err == nil || (g.Kind == guest.CT && !jobIsDisabled) {
		return err
	}
	t.Warn(f.node, "the HA manager migrates "+g.String()+" back without a current replica (check: pvesr status)")
	return nil
}

// awaitHAContainers waits until the returned containers run, since their node starts them after the HA manager lists them there.
// A container that stays down is left to prove.
func (f filling) awaitHAContainers(ctx context.Context, t module.Target, v *evacuation) {
	if len(v.expected) == 0 {
		return
	}
	check := func(ctx context.Context) error {
		s, err := v.read(ctx, t)
		if err != nil {
			return err
		}
		return v.restarted(ctx, t, s)
	}
	name := "the HA containers of " + f.node + " are running"
	_ = t.WaitFor(ctx, module.Condition{Name: name, Timeout: f.args.Start, Every: haEvery, Check: check})
}

// haHome waits for the HA guests that left for the maintenance. One that does not come back, because a rule keeps it or the manager has
// something better, is a warning: where it runs is the HA manager's to decide. It decides in the round in which it has the node online again
// (pve-ha-manager 5.2.0, Manager.pm, next_state_started), so a service that is at rest elsewhere stays there.
func (f filling) haHome(ctx context.Context, t module.Target, v *evacuation, before *ha.State) error {
	var waiting, staying []string
	tries := moves.Attempts{}
	from, started := f.awayForMaintenance(before), map[string]time.Time{}
	err := t.WaitFor(ctx, module.Condition{Name: "the HA guests of " + f.node + " are back", Timeout: max(f.args.Settle, time.Second), Every: haEvery, Check: func(ctx context.Context) error {
		s, err := v.read(ctx, t)
		if err != nil {
			return err
		}
		waiting, staying = nil, nil
		for _, sid := range slices.Sorted(maps.Keys(s.Manager.Services)) {
			svc := s.Manager.Services[sid]
			moving := moves.Migrating(svc)
			tries.Observe(sid, svc)
			switch {
			case moving && svc.Target == f.node && started[sid].IsZero():
				started[sid] = s.Now
			case !moving && svc.Node == f.node && from[sid] != "":
				set := started[sid]
				if set.IsZero() {
					set = before.Now // it came between two looks
				}
				m := haMigration{sid: sid, guest: f.w.nameOf(sid), from: from[sid], to: f.node, took: s.Now.Sub(set)}
				t.Record(f.node, module.Moved{Guest: m.guest, From: m.from, To: m.to, Way: "ha", Why: "return", Took: m.took})
				v.migrated = append(v.migrated, m)
				delete(from, sid)
			}
			switch where := sid + " " + svc.State + " on " + svc.Node; {
			case svc.MaintenanceNode != f.node && svc.Target != f.node && from[sid] == "":
			case tries.Failed(sid) >= vainTries || !moving && tries.Failed(sid) > 0 && svc.Node != f.node:
				staying = append(staying, where+", its migration failed")
				f.failedByHA[sid] = true
			case moving && svc.Target == f.node && hasStalled(ctx, t, sid, svc, s.Now.Sub(started[sid]), f.args.Move):
				waiting = append(waiting, where)
				if err := cancelMigration(ctx, t, svc.Node, sid); err != nil { // The manager has forgotten the VM's home by now.
					return err
				}
			case moving:
				waiting = append(waiting, where)
			case svc.Node != f.node && failsBack(s, sid):
				staying = append(staying, where+", possibly because of a rule")
			}
		}
		if len(waiting) > 0 {
			return errors.New("not migrated back yet: " + strings.Join(waiting, ", "))
		}
		return nil
	}})
	switch {
	case ctx.Err() != nil:
		return err
	case len(waiting)+len(staying) > 0:
		t.Warn(f.node, "the HA manager has not migrated all guests back: "+strings.Join(slices.Concat(waiting, staying), ", ")+" (check: ha-manager status)")
		return nil
	}
	return err
}

// awayForMaintenance maps the HA guests that left the node for its maintenance to their present nodes.
func (f filling) awayForMaintenance(s *ha.State) map[string]string {
	from := map[string]string{}
	for sid, svc := range s.Manager.Services {
		if svc.MaintenanceNode == f.node && svc.Node != f.node {
			from[sid] = svc.Node
		}
	}
	return from
}

// failsBack reports whether a resource is configured to return to a node that is back.
func failsBack(s *ha.State, sid string) bool {
	r, _ := s.Resource(sid)
	group, _ := s.Group(r.Group)
	return r.Failback && !group.NoFailback
}

// start starts a guest that was stopped for the node, and proves that it runs.
func (f filling) start(ctx context.Context, t module.Target, g guest.Guest, d ledgerGuest, onLocked func()) error {
	stopped := f.stoppedAt(ctx, t, d.SID)
	if f.going[d.SID] {
		if recorded, err := f.recordAutostarts(ctx, t, d); err != nil {
			return err
		} else if recorded {
			stopped = 0
		}
	}
	err := f.runStartScript(ctx, t, g, d, onLocked)
	if failed := f.restoreHA(ctx, t, g); failed != nil {
		return errors.Join(err, failed)
	}
	if err != nil && ctx.Err() == nil && f.mayStayDown(t, g) {
		t.Warn(f.node, g.String()+" stays stopped because you have accepted this problem: "+moves.FirstLine(err))
		return nil
	}
	if runs := f.upAgain(ctx, t, g, err); runs != nil {
		return moves.RecordStart(ctx, t, g, runs)
	}
	f.recordDowntime(ctx, t, g, stopped)
	return nil
}

func (f filling) runStartScript(ctx context.Context, t module.Target, g guest.Guest, d ledgerGuest, onLocked func()) error {
	if !g.ByHA() {
		d.State = "" // it is started in place: the HA manager might move it first (ha-rebalance-on-start)
	}
	command := f.w.withStartOrder(g, transport.Command{
		Script: startScript, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID), d.SID, d.State, d.StoredFate(), shutDownUnit(f.node, g)}, Mutates: true,
		Timeout: shutdownLimit(g, f.args.Shutdown) + f.args.Start, // it may be shutting down still
	})
	g.Node = f.node
	return moves.Start{Guest: g, Command: command, OnLocked: onLocked}.Run(ctx, t)
}

// recordDowntime reports how long a guest has been down. stopped is the result of stoppedAt.
func (f filling) recordDowntime(ctx context.Context, t module.Target, g guest.Guest, stopped int64) {
	if now := nodeTime(ctx, t, f.node) / 1000; stopped > 0 && now > stopped {
		t.Record(f.node, module.Downtime{Guest: g.String(), How: "stopped", Took: time.Duration(now-stopped) * time.Second})
	}
	moves.RecordRecovery(t, f.node, g)
}

// upAgain waits until a guest that was started runs. What a program says of a start counts less than that: err is what it said.
func (f filling) upAgain(ctx context.Context, t module.Target, g guest.Guest, err error) error {
	if err == nil && !g.ByHA() {
		return nil // startScript has seen it run; should it have stopped since, prove asks why
	}
	return t.WaitFor(ctx, module.Condition{Name: g.String() + " runs", Timeout: f.args.Start, Every: 2 * time.Second, Check: func(ctx context.Context) error {
		site, failed := moves.Read(ctx, t, f.w.actor)
		if failed != nil {
			return failed
		}
		at, exists := site.Guest(g.ID)
		if !exists || (at.Node != g.Node && !at.ByHA()) {
			return nil // somebody has removed or moved it
		}
		moves.AskNodes(ctx, t, site, []string{f.node, at.Node})
		up, known := site.Runs(at)
		if known && up {
			return nil
		}
		down := errors.Join(err, fmt.Errorf("%s is not running (check: %s status %d)", g, g.Kind.Tool(), g.ID))
		if err != nil {
			moves.RecordFailedStart(t, at.Node, g, down)
		}
		return down
	}})
}

// stoppedAt is when a guest was stopped, in seconds by the node's clock; 0 if that is not known.
func (f filling) stoppedAt(ctx context.Context, t module.Target, sid string) int64 {
	r, err := members.Try(ctx, t, f.node, transport.Command{Argv: []string{"cat", stoppedNotes + sid}, Timeout: 20 * time.Second})
	if err != nil || r.Exit != 0 {
		return 0
	}
	n, _ := strconv.ParseInt(r.Out(), 10, 64)
	return n
}

// bringHome moves a guest back. A guest that cannot begin or finish its migration, and so keeps running, is only a warning.
// A migration that fails otherwise is an error, because the node may be unable to run guests.
func (f filling) bringHome(ctx context.Context, t module.Target, g guest.Guest) error {
	if f.functions.hasBrokenTool(g) {
		t.Warn(f.node, fmt.Sprintf("%s stays on %s: %s does not work on %s", g, g.Node, g.Kind.Tool(), f.node))
		return nil
	}
	if err := f.awaitReturns(ctx, t, returnLockWait, g); err != nil {
		return module.Untouched(onlyWarn(ctx, t, fmt.Errorf("%s stays on %s: %w", g, g.Node, err)))
	}
	if err := f.doubts.await(ctx, f.node); err != nil {
		return module.Untouched(err)
	}
	own := &suspectMigration{guest: g.String(), target: f.node, settled: make(chan struct{})}
	defer close(own.settled)
	j := &moves.Move{
		Guest: g, Move: guest.Move{Target: f.node}, Actor: f.w.actor, Options: f.returnOptions(),
		Shutdown: f.args.Shutdown, Timeout: f.args.Move, EndStalled: true, OnlyRunning: true,
		TaskFailed: func() { f.doubts.register(own) },
	}
	j.Options.Released = f.l.Maintenance
	move := func() error { return j.Run(ctx, t) }
	took, err := timed(ctx, t, f.w.actor, move)
	if err != nil && f.awaitBackup(ctx, t, g) {
		took, err = timed(ctx, t, f.w.actor, move)
	}
	if err != nil && restartedInPlace(ctx, t, j, f.w.Now.Unix()) {
		t.Warn(f.node, g.String()+" was restarted during its migration: trying again")
		j.Ran = true
		took, err = timed(ctx, t, f.w.actor, move)
	}
	why := whyMigrationIsObsolete(ctx, t, j, err, f.l.Since)
	if why == "" && err != nil && ctx.Err() == nil {
		why = heldBack(ctx, t, j, err)
	}
	if why != "" {
		t.Warn(f.node, why)
		return nil
	}
	record := module.Moved{Guest: g.String(), From: g.Node, To: f.node, Way: string(j.Way), Why: "return", Took: took}
	if err == nil {
		defer t.Record(f.node, record)
		return f.w.recordBreak(ctx, t, g, j, took, f.args.Start)
	}
	record.Error = moves.FirstLine(err)
	t.Record(f.node, record)
	own.failed = true
	f.doubts.register(own)
	return f.rescue(ctx, t, g, err)
}

// returnLockWait is short, because the guest runs, and the next nodes are waiting.
const returnLockWait = 10 * time.Minute

// awaitBackup reports whether a backup has locked a returning guest, and has ended in time.
func (f filling) awaitBackup(ctx context.Context, t module.Target, g guest.Guest) bool {
	site, err := moves.Read(ctx, t, f.w.actor)
	if err != nil {
		return false
	}
	now, _ := site.Guest(g.ID)
	source := emptying{node: g.Node, w: f.w, args: drainArgs{Lock: new(returnLockWait)}}
	return now.Lock == "backup" && source.awaitUnlocked(ctx, t, g) == nil
}

// repeatHAReturns brings the HA guests home whose migration a backup has prevented. The HA manager tries only once.
func (f filling) repeatHAReturns(ctx context.Context, t module.Target) (failed error) {
	for _, g := range f.w.Guests {
		if f.failedByHA[g.SID()] && (g.Lock == "backup" || f.awaitBackup(ctx, t, g)) {
			failed = errors.Join(failed, f.bringHome(ctx, t, g))
		}
	}
	return failed
}

// heldBack says why a guest stays where it is: its migration was refused, not begun or cancelled, another task has locked it
// just before, or it is a VM that has ended during it. The proof of the release deals with that VM.
func heldBack(ctx context.Context, t module.Target, j *moves.Move, failure error) string {
	if refusals, refused := errors.AsType[module.Refusals](failure); refused {
		return fmt.Sprintf("%s stays on %s: %s", j.Guest, j.Guest.Node, refusals[0].Saw)
	}
	_, stalled := errors.AsType[*moves.StallError](failure)
	if notBegun := j.Way == guest.Nowhere; notBegun || stalled {
		return fmt.Sprintf("%s stays on %s: %s", j.Guest, j.Guest.Node, failure)
	}
	site, err := moves.Again(ctx, t, j.Actor, j.Guest.Node, j.Target)
	if err != nil {
		return "" // in doubt the move has failed
	}
	g, _ := site.Guest(j.Guest.ID)
	runs, known := site.Runs(g)
	ended := j.Way == guest.Live && known && !runs
	if ended && g.Node == j.Guest.Node && g.Lock == "" {
		return fmt.Sprintf("%s has stopped during its migration, and stays on %s", g, g.Node)
	}
	unmoved := runs && g.Node == j.Guest.Node
	// In a rollback, its node may still have the bad update. A task such as a shutdown locks only the file.
	if unmoved && g.Lock == "" && (t.Upgrade().RollsBack() || strings.Contains(failure.Error(), "can't lock file")) {
		return fmt.Sprintf("%s stays on %s: %s", g, g.Node, moves.FirstLine(failure))
	}
	if !unmoved || g.Lock == "" || g.Lock == "migrate" {
		return ""
	}
	return fmt.Sprintf("%s stays on %s: it is locked (%s)", g, g.Node, g.Lock)
}
