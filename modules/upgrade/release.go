package upgrade

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

//go:embed release.md
var releaseDoc string

type releaseArgs struct {
	Parallel int           `hcl:"parallel,optional" min:"0" max:"64" doc:"Concurrent migrations; 0 uses the drain's limit."`
	Start    time.Duration `hcl:"start_timeout,optional" default:"5m" min:"1s" doc:"Time limit for a guest's start."`
	Move     time.Duration `hcl:"move_timeout,optional" default:"2h" min:"1m" doc:"Time limit for one migration."`
	Shutdown time.Duration `hcl:"shutdown_timeout,optional" default:"3m" min:"1s" doc:"Time limit for a container's shutdown."`
	MayStop  []string      `hcl:"may_stop,optional" doc:"IDs of guests that may stay stopped." example:"[\"104\"]"`
	Settle   time.Duration `hcl:"settle,optional" default:"10m" min:"0s" doc:"How long to wait for HA guests to return. After that, pxrun only warns."`
}

// GateRole implements sitegate.Guarded.
func (releaseArgs) GateRole() sitegate.Role { return sitegate.Returns }

// Traits implements traits.Declarer.
func (releaseArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 12, Readiness: true}
}

type releaseOut struct {
	InService bool     `hcl:"in_service" doc:"Whether the drain is fully reverted."`
	Home      []string `hcl:"home" doc:"The guests that run on the node."`
}

func release() module.Module {
	return module.Define(module.Spec{
		Name: "release", Summary: "Return a drained node to service, and restore its guests, HA and Ceph", Doc: releaseDoc,
		Risk: module.RiskDisruptive, Serves: true,
		Purpose: module.Procedure,
	}, module.Funcs[releaseArgs, releaseOut]{Plan: planRelease, Read: readRelease})
}

func planRelease(ctx context.Context, t module.Target, args releaseArgs) ([]module.Change, error) {
	node := t.Host().Name
	next, err := readForRelease(ctx, t, node)
	if err != nil {
		return nil, err
	}
	repair, hazards := next.plan(t)
	changes, err := planReturn(ctx, t, args, next.drain, hazards)
	if err != nil {
		return nil, err
	}
	return append(repair, changes...), nil
}

// planReturn reverts what the drain record lists. hazards are the refusals of the node's next boot.
//
// A return refuses only what would do harm (ADR 152): guests do not go to a node that is unavailable, that another run has
// reserved, or that would not survive its next boot. Nor is a drain record deleted while pxrun cannot see what is left of it.
func planReturn(ctx context.Context, t module.Target, args releaseArgs, l *ledger, hazards error) ([]module.Change, error) {
	node := t.Host().Name
	b := t.Block()
	drained := forecast.Of(t).On(node).Will(forecast.Drains)
	planning := b != nil && b.Planning
	mendedFirst := planning && drained && rollbacks.Tolerates(t).BrokenNodes
	summary := "return " + node + " to service, and start the guests that were stopped for it"
	shown := "return " + node + " to service, and start any guests that the drain stopped"
	if forecast.Of(t).Changes(inPlaceID(node)) {
		summary, shown = "check that the guests of "+node+" still run", ""
	}
	switch {
	case mendedFirst, l == nil && (planning || drained):
		return []module.Change{{
			ID: node + "/release", Host: node, Action: module.Update, Summary: summary, Shown: shown,
			Predicted: "the changes to revert are known after the drain",
			Apply:     func(context.Context, module.Target) error { return errors.New("a predicted change cannot be applied") },
		}}, hazards
	case l == nil:
		return nil, hazards
	}
	w, err := readBeforeReturn(ctx, t, node, l)
	if err != nil {
		return nil, err
	}
	w.addRecordedServers(l)
	f := filling{node: node, args: args, w: w, l: *l, going: map[string]bool{}}
	f.failedByHA = map[string]bool{}
	f.functions = &functionTest{done: make(chan struct{})}
	f.doubts = &suspectMigrations{}
	f.drainPlanned = drained
	f.apart = sitegate.Tags(t)
	f.workers = cmp.Or(args.Parallel, workersOf(w, blockArgsOf(t.Upgrade().LastRoll().Hosts).forHost(node)))
	if n := w.Nodes[node]; n == nil || n.Err != nil || !w.Online(node) {
		return nil, module.Refusals{{
			Host: node, Gate: "return " + node + " to service",
			Saw: "the node is unavailable: it is offline in the cluster or unreachable", Want: "a node that is online and healthy",
			Look: "pvecm status; cat /etc/pve/.members",
			Fix:  "bring the node online, then run pxrun resume. To wait for a node after a reboot task, add a node_healthy task before the \"release\" task",
		}}
	}
	if refusals := w.refuseReserved(node, t.Run(), forecast.Of(t)); len(refusals) > 0 {
		return nil, refusals
	}
	f.readStops(ctx, t)
	if refusal := cmp.Or(asError(f.unknown()), f.leaving(ctx, t), f.refuseOlderMajor(t), hazards); refusal != nil {
		return f.planRefusal(t, refusal)
	}
	if l.Home != "" && l.Home != string(rolling.ReturnNever) || len(f.apart)+len(w.NodeBackups) > 0 {
		ahead := func(name string) bool { return w.Nodes[node].Versions().Behind(w.Nodes[name].Versions()) }
		w.ReadMachines(ctx, t.Conn, lists.Filter(slices.Sorted(maps.Keys(w.Nodes)), ahead))
	}
	return append(w.planEndReservation(node), f.afterFunctionTest(f.watchingHAStarts(f.changes()))...), nil
}

// planRefusal refuses a return. A run first starts the guests that went down with the node, since they can run nowhere else.
func (f filling) planRefusal(t module.Target, refusal error) ([]module.Change, error) {
	if !t.Performing() || !slices.ContainsFunc(f.l.Guests, ledgerGuest.DownWithNode) {
		return nil, refusal
	}
	return []module.Change{f.startingGuestsOnFailure(module.Change{
		ID: f.node + "/start", Host: f.node, Action: module.Run, Implied: true,
		Summary: "start the guests that were stopped for " + f.node + ", although it cannot return to service",
		Apply:   func(context.Context, module.Target) error { return module.Untouched(refusal) },
	})}, nil
}

// readStops fills f.verdicts and f.going.
func (f *filling) readStops(ctx context.Context, t module.Target) {
	f.verdicts = f.judgeGuests(ctx, t)
	for _, d := range f.l.Guests {
		if g, ok := f.guest(d.SID); ok && d.Fate == rolling.StopsIt && !g.ByHA() {
			if runs, _ := f.w.Runs(g); runs {
				f.going[d.SID] = f.stoppedAt(ctx, t, d.SID) > 0
			}
		}
	}
}

// staysStopped reports whether somebody has stopped a guest, which HA does not manage, since the node was drained.
func (f filling) staysStopped(sid string) bool {
	return f.verdicts[sid].IsMeant() && !f.verdicts[sid].Guest.ByHA()
}

// leaving refuses to take guests for back that have yet to arrive elsewhere: a run that was cut off has left their moves at work.
func (f filling) leaving(ctx context.Context, t module.Target) error {
	var still []guest.Guest
	for _, d := range f.l.Guests {
		if g, ok := f.guest(d.SID); ok && d.MovesWithoutHA() && g.Node == f.node && !f.drainPlanned {
			still = append(still, g)
		}
	}
	var unknown error
	i := slices.IndexFunc(still, func(g guest.Guest) (active bool) {
		if g.Lock == "migrate" {
			active, unknown = moves.JobActive(ctx, t, g)
		}
		return active || unknown != nil
	})
	if unknown != nil {
		return unknown
	}
	if i < 0 {
		return nil
	}
	return module.Refusals{{
		Host: f.node, Gate: "return " + f.node + " to service",
		Saw: still[i].String() + " is still migrating away, as requested by an interrupted run", Want: "no migration in progress",
		Look: "pvenode task list --source active", Fix: "try again after the migration, or run pxrun release, which waits for the migration",
	}}
}

// refuseOlderMajor is keepMaintenanceScript for the release of another run's drain.
func (f filling) refuseOlderMajor(t module.Target) error {
	if !f.inMaintenance() || f.drainPlanned || f.l.Run == t.Run() || forecast.Of(t).On(f.node).Will(forecast.NextRelease) {
		return nil
	}
	for _, g := range lists.Filter(f.w.Guests, f.returnsByHA) {
		if runs, _ := f.w.Runs(g); runs && f.w.hasOlderMajor(f.node, g.Node) {
			return module.Refusals{{
				Host: f.node, Gate: "return " + f.node + " to service",
				Saw: g.String() + " would migrate back to an older major version, which can stop it",
				Fix: "finish the major upgrade, or shut the guest down",
			}}
		}
	}
	return nil
}

// unknown refuses to forget what cannot be seen to be gone.
func (f filling) unknown() module.Refusals {
	var out module.Refusals
	no := func(saw, want, look string) {
		out = append(out, &module.Refusal{Host: f.node, Gate: "return " + f.node + " to service",
			Saw: saw, Want: want, Look: look, Fix: "try again when the status can be read"})
	}
	if f.l.Noout && f.w.ceph == nil {
		no("noout was set for the node's OSDs, and its current state cannot be read: "+cmp.Or(f.w.silence, "Ceph is no longer configured"),
			"a response from Ceph", "ceph -s; ceph osd dump | grep flags")
	}
	if why := f.w.Missing("ha rules"); why != "" && len(f.l.DisabledRules) > 0 {
		no("cannot determine whether the drain's HA rules are still disabled: "+why, "the HA rules", "ha-manager rules config")
	}
	if f.l.Maintenance {
		why := f.w.Missing("ha manager", "ha resources", "ha commands")
		if why == "" && (f.w.HA == nil || f.w.HA.Manager == nil) {
			why = "the HA manager has written no status"
		}
		if why != "" {
			no("cannot determine whether the node is still in maintenance mode: "+why, "the status of the HA manager", "ha-manager status; cat /etc/pve/ha/manager_status")
		}
	}
	return out
}

// filling is a node that is given back.
type filling struct {
	node string
	args releaseArgs
	w    *world
	l    ledger
	// verdicts say why guests of the drain record do not run.
	verdicts map[string]verdict.Verdict
	// going are guests that still run although a run that was cut off has asked them to shut down.
	going map[string]bool
	// failedByHA are guests that the HA manager has failed to migrate back.
	failedByHA map[string]bool

	// drainPlanned is set if the same plan drains the node.
	drainPlanned bool
	apart        rolling.Apart
	// workers is how many guests may return at once.
	workers int

	functions *functionTest
	// doubts keep further guests from migrating back after one has failed.
	doubts *suspectMigrations
}

// changes are what is left to do until nothing of drain is left. The ledger goes last: as long as it is there, release is not done.
func (f filling) changes() []module.Change {
	var out []module.Change
	if set := slices.DeleteFunc(slices.Clone(f.l.Noouts()), func(b string) bool { return !f.w.nooutSet(b) }); len(set) > 0 && f.w.ceph != nil {
		out = append(out, f.unsetNoout(f.w.ceph.From, set))
	}
	starts, away := f.starts()
	out = lists.Map(out, f.startingGuestsOnFailure)
	if f.inMaintenance() {
		check, startsFirst := f.planCheckBeforeHAReturns()
		if startsFirst {
			out, starts = append(out, starts...), nil
		}
		out = append(out, lists.Map(append(check, f.leave()), f.startingGuestsOnFailure)...)
	}
	out = slices.Concat(out, lists.Map(f.planEnableRules(), f.startingGuestsOnFailure), f.resumeHA(starts), starts)
	f.asInService()
	home, stay := f.homecomers()
	out = slices.Concat(out, f.restoreOnboot(), home)
	told := slices.Concat(away, stay)
	if text := foreignNoout(f.foreignFlags()); text != "" {
		told = append(told, text)
	}
	return append(out, f.forget(told))
}

// inMaintenance reports whether the maintenance that drain has asked for is still there.
func (f filling) inMaintenance() bool {
	if !f.l.Maintenance || f.w.HA == nil || f.w.HA.Manager == nil {
		return false
	}
	return slices.Contains(f.w.HA.Manager.Maintenance, f.node) || pendingMaintenance(f.w.HA, f.node) || f.w.HA.Manager.Nodes[f.node] == "maintenance"
}

// restartsOf lists the returning guests that stop for their migration. A planned drain already lists those that run, with estimates.
func (f filling) restartsOf(returning ...guest.Guest) (stops []module.Stop) {
	for _, g := range returning {
		runs, _ := f.w.Runs(g)
		startsFirst := !runs && !g.ByHA()
		unlisted := startsFirst || runs && !f.drainPlanned
		if unlisted && g.Kind == guest.CT {
			stops = append(stops, module.Stop{Guest: g.String()})
		}
	}
	return stops
}

func (f filling) returnsByHA(g guest.Guest) bool {
	return g.Node != f.node && g.Managed.Service.MaintenanceNode == f.node
}

func (f filling) leave() module.Change {
	restarts := f.restartsOf(lists.Filter(f.w.Guests, f.returnsByHA)...)
	c := module.Change{
		ID: f.node + "/leave-maintenance", Host: f.node, Action: module.Update, Summary: "disable maintenance mode on " + f.node + ", and wait for its HA guests to return",
		Undoes: []string{f.node + "/maintenance"}, Impact: module.Impact{Routine: true, Stops: restarts},
	}
	var others *overlap
	// An HA guest that starts during the maintenance would be moved away, and other guests may depend on a server.
	startsUnderHA := slices.ContainsFunc(f.l.Guests, func(d ledgerGuest) bool { return d.DownWithNode() && d.State != "" })
	if !startsUnderHA && len(f.l.Ignored) == 0 && len(f.l.DisabledRules) == 0 && len(f.l.Servers()) == 0 {
		others = newOverlap(&c, "to "+f.node, f.workers, len(lists.Filter(f.l.Guests, ledgerGuest.MovesWithoutHA)))
	}
	c.Apply = func(ctx context.Context, t module.Target) error { return f.leaveMaintenance(ctx, t, others) }
	sitegate.Enqueue(&c, &c, lists.Map(f.membersReturningByHA(), moves.Gated)...)
	return c
}

// starts are the guests that were shut down for the node, or went down with it, and are still where they were; and those that were moved
// off it and have died since.
func (f filling) starts() (out []module.Change, away []string) {
	queue := &moves.StartQueue{Servers: f.w.servers}
	for _, d := range f.inStartOrder() {
		if g, died := f.died(d); died {
			out = append(out, module.Change{
				ID: f.node + "/start/" + d.SID, Host: f.node, Action: module.Update, Group: f.node + "/start", Slots: map[string]int{"start on " + g.Node: max(f.args.Parallel, 2)},
				Summary: fmt.Sprintf("start %s on %s: %s", g, g.Node, f.verdicts[d.SID].Why()), Before: "stopped", After: "running",
				Apply: queue.Add(g, func(ctx context.Context, t module.Target, onLocked func()) error {
					if g.Lock == "backup" {
						onLocked()
					}
					return f.prove(ctx, t, g)
				}).Run,
			})
			continue
		}
		if !d.DownWithNode() {
			continue
		}
		g, ok := f.guest(d.SID)
		if !ok {
			away = append(away, d.Guest+" no longer exists, so pxrun cannot start it")
			continue
		}
		runs, known := f.w.Runs(g)
		resumed := !g.ByHA() || g.Managed.State == d.State
		switch {
		case known && runs && resumed && !f.going[d.SID]:
			continue
		case f.staysStopped(d.SID):
			away = append(away, g.String()+" was stopped outside this run, so pxrun does not start it")
			continue
		case g.ByHA() && f.l.Ignored[d.SID] != "":
			continue // it is back under HA, in the state that was last asked for
		case g.Node != f.node && !g.ByHA():
			continue // The closing step starts it where somebody has moved it.
		}
		out = append(out, module.Change{
			ID: f.node + "/start/" + d.SID, Host: f.node, Action: module.Update, Group: startupGroup(f.node+"/start", g),
			Slots:   map[string]int{"start on " + f.node: f.maxParallelStarts(g)},
			Summary: "start " + g.String() + " again", Before: "stopped", After: "running",
			Undoes: []string{f.node + "/drain/" + d.SID, suspendHAChangeID(f.node, d.SID)},
			Apply: queue.Add(g, func(ctx context.Context, t module.Target, onLocked func()) error {
				return f.start(ctx, t, g, d, onLocked)
			}).Run,
		})
	}
	return out, away
}

// died finds a guest that was moved off the node and does not run where it is now, although nothing holds it and nobody else would start it.
func (f filling) died(d ledgerGuest) (guest.Guest, bool) {
	g, down := f.down(d)
	v := f.verdicts[d.SID]
	return g, down && d.MovesWithoutHA() && v.Starts && (g.Lock == "" || v.OwnLock)
}

// down finds a guest of the ledger that is not under HA and does not run.
func (f filling) down(d ledgerGuest) (guest.Guest, bool) {
	g, ok := f.guest(d.SID)
	runs, known := f.w.Runs(g)
	return g, ok && known && !runs && !g.ByHA()
}

func (f filling) guest(sid string) (guest.Guest, bool) {
	for _, g := range f.w.Site.Guests {
		if g.SID() == sid {
			return g, true
		}
	}
	return guest.Guest{}, false
}

// asInService takes the maintenance for ended: guests come home after that.
func (f filling) asInService() {
	if f.inMaintenance() {
		f.w.inService(f.node)
	}
}

// inService takes the maintenance of a node for ended.
func (w *world) inService(node string) {
	if w.HA == nil || w.HA.Manager == nil {
		return
	}
	m := *w.HA.Manager
	m.Maintenance = slices.DeleteFunc(slices.Clone(m.Maintenance), func(n string) bool { return n == node })
	m.Nodes = maps.Clone(m.Nodes)
	if m.Nodes[node] == "maintenance" {
		m.Nodes[node] = "online"
	}
	w.HA.Manager = &m
}

func (f filling) comeHome(g guest.Guest) module.Change {
	return module.Change{
		ID: f.node + "/home/" + g.SID(), Host: f.node, Action: module.Update, Group: f.node + "/home",
		Impact:  module.Impact{Routine: true, Stops: f.restartsOf(g), Migrations: []module.Moved{{Guest: g.String(), From: g.Node, To: f.node}}},
		Slots:   map[string]int{"to " + f.node: f.workers, "from " + g.Node: max(f.workers/2, 1)},
		Summary: fmt.Sprintf("migrate %s back from %s", g, g.Node), Before: g.Node, After: f.node, Undoes: []string{f.node + "/drain/" + g.SID()},
		Apply: func(ctx context.Context, t module.Target) error { return f.bringHome(ctx, t, g) },
	}
}

// forget removes what drain has written down, once all guests are seen to run. With it, nothing of drain is left.
func (f filling) forget(stay []string) module.Change {
	undoes := []string{f.node + "/ledger", f.node + "/noout", f.node + "/maintenance"}
	for _, d := range f.l.Guests {
		undoes = append(undoes, f.node+"/drain/"+d.SID)
	}
	for _, sid := range f.l.OnbootOff {
		undoes = append(undoes, onbootID(f.node, sid))
	}
	for _, sid := range slices.Sorted(maps.Keys(f.l.Ignored)) {
		undoes = append(undoes, suspendHAChangeID(f.node, sid))
	}
	for _, rule := range f.l.DisabledRules {
		undoes = append(undoes, disableRuleChangeID(f.node, rule))
	}
	summary := "delete the drain record of " + f.node + ": the node is back in service"
	if f.l.InPlace {
		summary = "delete the upgrade record of " + f.node + ": work on the node has ended"
	}
	return module.Change{
		ID: deleteRecordChangeID(f.node), Host: f.node, Action: module.Delete, Undoes: undoes,
		Summary: summary,
		Implied: true, Impact: module.Impact{Routine: true},
		Apply: func(ctx context.Context, t module.Target) error {
			if err := f.awaitHA(ctx, t); err != nil {
				return err
			}
			if err := errors.Join(f.repeatHAReturns(ctx, t), f.awaitApart(ctx, t), f.prove(ctx, t)); err != nil {
				return err
			}
			if err := f.awaitServers(ctx, t); err != nil {
				return err
			}
			if _, err := f.recordAutostarts(ctx, t, f.l.Guests...); err != nil {
				return err
			}
			for _, text := range stay {
				t.Warn(f.node, text)
			}
			return dropLedger(ctx, t, f.node)
		},
	}
}

func readRelease(ctx context.Context, t module.Target, _ releaseArgs) (releaseOut, error) {
	node := t.Host().Name
	l, err := readLedger(ctx, t, node)
	if err != nil {
		return releaseOut{}, err
	}
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return releaseOut{}, err
	}
	running, err := guest.ReadRunning(ctx, node, conn)
	if err != nil {
		return releaseOut{}, err
	}
	out := releaseOut{InService: l == nil, Home: []string{}}
	for id, kind := range running {
		out.Home = append(out.Home, string(kind)+":"+strconv.Itoa(id))
	}
	slices.Sort(out.Home)
	return out, nil
}
