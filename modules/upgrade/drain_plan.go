package upgrade

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// emptying is a node that is being emptied.
type emptying struct {
	node    string
	args    drainArgs
	w       *world
	old     *ledger // what an earlier attempt has written; nil if there was none
	workers int
	// closed is the ledger of the node's last drain, if that is over.
	closed *ledger
	// keepStopped are guests that a restart of the node must not start.
	keepStopped []guest.Guest
	// deferring says that the reboot shuts guests down, if there is one.
	deferring bool
	// inTrial says that the node is yet to wait for the first one. No guest is shut down before that.
	inTrial bool
	doubts  *suspectMigrations
	// awaitsBackups extends the wait for a guest's lock to the running backup of any guest on the node.
	awaitsBackups bool
}

// leavingGuests are the running guests of a node, by the way in which they leave.
type leavingGuests struct {
	// decided has each guest's entry for the drain record.
	decided []ledgerGuest
	// suspended are the HA guests that go down with the node.
	suspended []guest.Guest
	// The containers of gates restart one at a time: first those that pxrun takes from the HA manager, then the manager's, then the others.
	restartsBeforeHA, restarts []rolling.Plan
	restartsByHA               []guest.Guest
	// moving are all other guests that pxrun migrates.
	moving   []rolling.Plan
	stopping []guest.Guest
	// awaitsHA says that the HA manager has yet to move, stop or drop a guest.
	awaitsHA bool
}

// classifyGuests sorts the guests that still run. formerStates are the HA states of the guests that a drain has suspended.
func (e emptying) classifyGuests(plans []rolling.Plan, apart rolling.Apart, formerStates map[string]string) (guests leavingGuests) {
	for _, p := range plans {
		g, ok := e.w.Guest(p.ID)
		if running, known := e.w.Runs(g); !ok || known && !running {
			continue
		}
		d := e.recordOf(g, p, formerStates[g.SID()])
		guests.decided = append(guests.decided, d)
		isPaced := p.Way == guest.Restart && d.Fate == rolling.Moves && apart.Selects(&g)
		switch {
		case stoppingByHA(g), d.ByHA:
			guests.awaitsHA = true
			if isPaced {
				guests.restartsByHA = append(guests.restartsByHA, g)
			}
		case isPaced && g.ByHA():
			guests.restartsBeforeHA = append(guests.restartsBeforeHA, p)
		case isPaced:
			guests.restarts = append(guests.restarts, p)
		case d.Fate == rolling.Moves:
			guests.moving = append(guests.moving, p)
		case d.Fate == rolling.StopsIt && !p.Deferred:
			guests.stopping = append(guests.stopping, g)
		}
		// A service in state error is not active, and its state cannot be set.
		if d.DownWithNode() && g.Managed.State == "started" && g.Managed.Service.State != "error" {
			guests.suspended = append(guests.suspended, g)
			guests.awaitsHA = true
		}
		if e.old.Suspended(g) && g.Managed.Known { // the HA manager has yet to drop it
			guests.awaitsHA = true
		}
	}
	return guests
}

// changes are what is left to do until the node is empty: nothing if it is. HA is suspended for the guests that stay before the
// maintenance begins. Guests are stopped as late as can be, since they are away until the node is back.
func (e emptying) changes(t module.Target, plans []rolling.Plan) []module.Change {
	e.doubts = &suspectMigrations{}
	pace := &pacer{node: e.node, apart: sitegate.Tags(t)}
	if e.old != nil && !e.old.InPlace { // An earlier attempt may have restarted one.
		pace.stopped = slices.Clone(pace.apart)
	}
	l := e.nextRecord(t)
	guests := e.classifyGuests(plans, pace.apart, l.Ignored)
	l = l.With(guests.decided)
	for _, p := range plans {
		if t.Block() == nil && slices.Contains(p.Notes, rolling.StopsWithPeer) { // A rolling block's plan has its own warnings.
			t.Warn(e.node, p.Guest+": "+rolling.StopsWithPeer)
		}
	}
	var acts []module.Change
	if unset := e.wantsNoout(); len(unset) > 0 {
		l.NooutHosts, l.Noout, l.NooutFrom = lists.SortedSet(l.NooutHosts, unset), true, e.w.ceph.From
		acts = append(acts, e.noout(unset))
	}
	for _, g := range guests.suspended {
		l.Ignored[g.SID()] = g.Managed.State
		acts = append(acts, e.planSuspendHA(g))
	}
	acts = slices.Concat(acts, e.planRestarts(t, pace, guests.restartsBeforeHA), e.planDisableRules(&l, plans), pace.planCheck(guests.restartsByHA...))
	maintenance, enter := e.wantsMaintenance()
	l.Maintenance = l.Maintenance || enter
	if enter || maintenance && guests.awaitsHA {
		c := e.thenAwaitRestartedServers(e.maintain(plans, enter, guests), plans...)
		sitegate.Enqueue(&c, &c, lists.Map(guests.restartsByHA, moves.Gated)...)
		acts = append(acts, c)
	}
	for _, p := range guests.moving {
		g, _ := e.w.Guest(p.ID)
		acts = append(acts, e.thenAwaitRestartedServers(e.move(t, g, p), p))
	}
	acts = append(acts, e.planRestarts(t, pace, guests.restarts)...)
	if !e.inTrial {
		acts = slices.Concat(acts, pace.planCheck(guests.stopping...), e.planShutdowns(&l, guests.stopping))
	}
	if len(acts) == 0 && e.recorded(t, guests.decided) {
		return nil
	}
	return append([]module.Change{e.note(l)}, acts...)
}

// nextRecord continues the record of an earlier attempt, or begins one.
func (e emptying) nextRecord(t module.Target) ledger {
	l := ledger{Run: t.Run(), Node: e.node, Since: e.w.Now.Unix(), Home: e.args.BringHome, Guests: e.strandedGuests(t.Run())}
	if e.old != nil {
		l = *e.old
		if l.Run != t.Run() {
			// What another run allowed to stay is allowed anew, or not. A guest that went down with the node still has to be started.
			l.Guests = slices.DeleteFunc(slices.Clone(l.Guests), func(g ledgerGuest) bool { return g.GoesDown() && !e.isDownHere(g) })
		}
		l.TakeOver(t.Run())
		l.Home, l.InPlace, l.RebootOnly = e.args.BringHome, false, false
	}
	if e.old == nil || e.old.InPlace || e.old.RebootOnly {
		l.Load = e.w.LoadOf(e.node)
	}
	ignored := map[string]string{}
	maps.Copy(ignored, l.Ignored)
	l.Ignored = ignored
	l.QuorumLoss, l.Deferred = e.args.QuorumLoss, nil
	if e.deferring {
		l.Deferred = &drainrecord.Deferral{
			Shutdown: e.args.Shutdown, Lock: *cmp.Or(e.args.Lock, new(gates.LeastBackupWait)), LockIsDefault: e.args.Lock == nil, Workers: e.workers,
		}
	}
	return l
}

// isDownHere reports whether a guest of the record is on the node, and does not run.
func (e emptying) isDownHere(d ledgerGuest) bool {
	return slices.ContainsFunc(e.w.Guests, func(g guest.Guest) bool {
		runs, known := e.w.Runs(g)
		stopped := known && !runs
		return g.SID() == d.SID && g.Node == e.node && stopped
	})
}

// stoppingByHA reports whether the HA manager is already stopping a running guest.
func stoppingByHA(g guest.Guest) bool {
	return g.ByHA() && g.Managed.State != "started" && g.Managed.Service.State != "error"
}

// recordOf is the record's entry for a guest. formerState is its HA state from before a drain suspended it, if one has.
func (e emptying) recordOf(g guest.Guest, p rolling.Plan, formerState string) ledgerGuest {
	d := ledgerGuest{SID: g.SID(), Guest: g.String(), State: cmp.Or(formerState, g.Managed.State), Serves: e.w.servers.Roles[g.ID]}
	was, _ := e.old.Find(d.SID)
	switch {
	case stoppingByHA(g) && was.Fate == rolling.StopsIt:
		return was // an older version of pxrun asked for that, and release must start it
	case stoppingByHA(g):
		d.Fate, d.To, d.ByHA = rolling.Moves, p.To, true
	case p.KeepsRunning:
		d.Fate, d.InPlace = rolling.Stays, true
	case p.Deferred && was.Fate == rolling.StopsIt: // it may be shutting down
		d.Fate, d.AtReboot = rolling.StopsIt, p.Policy
	case p.Deferred:
		d.Fate, d.AtReboot = rolling.Stays, p.Policy
	case p.Fate == rolling.Stays, p.Fate == rolling.StopsIt:
		d.Fate = p.Fate
	default:
		d.Fate, d.To, d.ByHA = rolling.Moves, p.To, p.ByHA
	}
	return d
}

// recorded reports whether the node needs no new record for these decisions.
func (e emptying) recorded(t module.Target, decided []ledgerGuest) bool {
	if e.old == nil {
		// In a rolling block an empty node gets a ledger too: its gates are read and its baseline is recorded before the work begins.
		return len(decided) == 0 && t.Block() == nil
	}
	ours := t.Run() == "" || e.old.Run == t.Run()
	return ours && !e.old.InPlace && !e.old.RebootOnly && e.old.QuorumLoss == e.args.QuorumLoss && e.noted(decided)
}

// noted reports whether the ledger has these guests as decided.
func (e emptying) noted(decided []ledgerGuest) bool {
	return !slices.ContainsFunc(decided, func(d ledgerGuest) bool {
		was, ok := e.old.Find(d.SID)
		return !ok || was.StoredFate() != d.StoredFate() || was.AtReboot != d.AtReboot
	})
}

// note writes down what runs where, before anything is touched.
func (e emptying) note(l ledger) module.Change {
	var left []string
	for _, g := range l.Guests {
		if g.GoesDown() && !e.args.OnlyOld {
			left = append(left, g.Guest)
		}
	}
	return module.Change{
		ID: nodestate.DrainID(e.node), Host: e.node, Action: module.Create, Summary: fmt.Sprintf("record the guests of %s and their targets", e.node) + listed("left running until the node goes down", left),
		Impact:     module.Impact{Routine: len(left) == 0},
		Imperative: true, // it is written anew when something is decided otherwise
		Undo: &module.Undo{Host: e.node, Summary: "delete the drain record of " + e.node, State: e.node + " has a record of an unfinished drain", Minor: true, Command: transport.Command{
			Script: revertDrainRecordScript, Argv: []string{l.Claim(), e.node}, Mutates: true, Timeout: 10 * time.Minute,
		}},
		Apply: func(ctx context.Context, t module.Target) error {
			if err := writeLedger(ctx, t, l); err != nil {
				return err
			}
			e.w.recordFound(ctx, t, l)
			return nil
		},
	}
}

// listed is the part of a summary that names the affected guests, if there are any.
func listed(what string, guests []string) string {
	if len(guests) == 0 {
		return ""
	}
	return "; " + what + ": " + strings.Join(guests, ", ")
}

// wantsMaintenance reports whether the HA manager has anything to do with the node, and whether maintenance is still to be asked
// for. Without resources there is nothing to move, and before 8.3 no CRM would take the command (reference §5.6).
func (e emptying) wantsMaintenance() (used, enter bool) {
	// The HA manager ignores requests for a node that has left the cluster, and sends it no guests.
	if e.w.HA == nil || len(e.w.HA.Resources) == 0 || slices.Contains(e.w.disconnected, e.node) {
		return false, false
	}
	m := e.w.HA.Manager
	return true, m == nil || !slices.Contains(m.Maintenance, e.node)
}

// taken refuses a node that somebody else has in maintenance: whoever works on it would find it emptied and restarted.
func (e emptying) taken(t module.Target) module.Refusals {
	ours := e.old != nil && e.old.Maintenance
	if ours || !e.w.isInHAMaintenance(e.node) {
		return nil
	}
	return accept.RefuseProblem(t, accept.PolicyOf(t), pve.MaintenanceProblem(e.node), &module.Refusal{
		Host: e.node, Gate: "drain " + e.node, Saw: "the node was put into maintenance outside pxrun: someone may be working on it", Want: "a node that no one else is working on",
		Look: "ha-manager status", Fix: "ha-manager crm-command node-maintenance disable " + e.node,
	})
}

// leaveScript ends the maintenance of a node ($1) if it still is in it, and waits until the HA manager has done that.
// What cannot be read is not taken for gone, and a command that still waits for the HA master counts too.
// The request goes first, then the LRM changes its mode, then the manager has the node online and sends guests back (pve-ha-manager 5.2.0,
// NodeStatus.pm, update). A node that is down gets no further than the first step. Returning guests get five minutes.
var leaveScript = quorateScript + haStateScript + haManagerScript + remoteNodeFuncs +
	shellfile.Fill(leaveFile, "caveat", module.UndoCaveat, "keep", keepMaintenanceScript)

//go:embed drain_leave.sh
var leaveFile string

// maintain asks for maintenance, and follows the guests under HA to where they truly are.
func (e emptying) maintain(plans []rolling.Plan, enter bool, guests leavingGuests) module.Change {
	actor := e.w.actor
	c := module.Change{
		ID: e.node + "/maintenance", Host: e.node, Action: module.Update,
		Summary: "enable maintenance mode on " + e.node + ", and wait for its HA guests to migrate",
	}
	if enter {
		c.Undo = &module.Undo{Host: actor, Summary: "disable maintenance mode on " + e.node, State: e.node + " is in maintenance", Command: transport.Command{
			Script: e.wasOlder() + leaveScript, Argv: []string{e.node}, Mutates: true, Timeout: 30 * time.Minute,
		}, Anywhere: true, Apart: true, ByHand: "ha-manager crm-command node-maintenance disable " + e.node}
		if e.wasOlder() != "" {
			c.Undo.ByHand += " # only after its major upgrade, or with its HA guests shut down"
		}
	} else {
		c.ID = e.node + "/maintenance/follow"
		c.Summary = "wait for the HA guests of " + e.node + " to migrate"
	}
	var restarted []string
	for _, p := range plans {
		if p.ByHA {
			c.Impact.Migrations = append(c.Impact.Migrations, migrationOf(p)...)
		}
		if p.ByHA && p.Fate == rolling.Moves && p.Way == guest.Restart {
			restarted, c.Risk = append(restarted, p.Guest), module.RiskDisruptive
			c.Impact.Stops = append(c.Impact.Stops, module.Stop{Guest: p.Guest, For: time.Duration(p.Downtime) * time.Second})
		}
	}
	c.Summary += listed("restarted by the migration", restarted)
	c.Impact.Routine = len(restarted) == 0
	c.Implied = !enter && len(restarted) == 0
	f := &evacuation{node: e.node, actor: actor, drain: e, enter: enter, expected: plans}
	c.Apply = f.run
	if enter {
		c.Apply = members.InOrder(
			func(ctx context.Context, t module.Target) error { return e.w.syncHAReplicas(ctx, t, plans, e.args) },
			func(ctx context.Context, t module.Target) error { return e.w.removeUIDsForHA(ctx, t, plans) }, f.run)
	}
	if len(guests.moving) > 0 && len((&ledger{Guests: guests.decided}).Servers()) == 0 {
		f.overlap = newOverlap(&c, "from "+e.node, e.workers, len(guests.moving))
	}
	if len(guests.moving)+len(guests.restarts) > 0 {
		c.Invalidates = f.deviated // their targets were chosen by the memory that the HA guests would leave
	}
	return c
}

func (e emptying) id(g guest.Guest) string { return e.node + "/drain/" + g.SID() }

// move takes a guest that is not under HA to another node. In a rolling block the move is temporary until the node is released,
// whatever bring_home says: a node whose turn is given up gets its guests back.
func (e emptying) move(t module.Target, g guest.Guest, p rolling.Plan) module.Change {
	out := max(e.workers, 1)
	c := module.Change{
		ID: e.id(g), Host: e.node, Action: module.Update, Group: e.node + "/drain",
		Slots:   map[string]int{"from " + e.node: out, "to " + p.To: max(out/2, 1)},
		Summary: fmt.Sprintf("migrate %s to %s, %s", g, p.To, p.Way), Before: e.node, After: p.To,
		Recurs: true, // a guest that was skipped as stopped may run again
		Apply: func(ctx context.Context, t module.Target) error {
			m := mover{emptying: e, guest: g, to: p.To, options: p.Options()}
			m.options.RemovesUID = e.old != nil // The guest has come to a drained node.
			m.options.Ignore, m.options.Overcommit = e.args.IgnoreOptions, e.args.Overcommit
			return m.run(ctx, t)
		},
	}
	if p.Way == guest.Restart {
		c.Risk, c.Impact.Stops = module.RiskDisruptive, []module.Stop{{Guest: g.String(), For: time.Duration(p.Downtime) * time.Second}}
	}
	c.Implied, c.Impact.Routine, c.Impact.Migrations = p.Way == guest.Live, p.Way == guest.Live, migrationOf(p)
	if t.Block() != nil || e.args.BringHome != string(rolling.ReturnNever) {
		c.Undo = &module.Undo{Host: e.w.actor, Summary: fmt.Sprintf("migrate %s back to %s", g, e.node), Command: transport.Command{
			Script: bringBackScript, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID), p.To, e.node}, Mutates: true, Timeout: e.args.Move,
		}, Anywhere: true, Apart: true, ByHand: homeByHand(g, p.To, e.node), Guest: &module.Moved{Guest: g.String(), From: p.To, To: e.node, Way: string(p.Way), Why: "put back"}}
		if w := t.Upgrade().BlockWatch(); w != nil && w.KnowsHazardOn(e.node) { // for a later pxrun release
			c.Undo.Command.Argv = append(c.Undo.Command.Argv, e.node+" has an incident that endangers guests")
		}
	}
	if e.args.OnStall == "shutdown" && g.Kind == guest.VM {
		c.Undo = e.stalledBack(g, c.Undo)
	}
	return c
}

// homeByHand is the command by which a person brings a guest back.
func homeByHand(g guest.Guest, from, to string) string {
	how := "--online 1 --with-local-disks 1"
	if g.Kind != guest.VM {
		how = "--restart 1"
	}
	return fmt.Sprintf("pvesh create /nodes/%s/%s/%d/migrate --target %s %s", from, g.Kind.API(), g.ID, to, how)
}

// stalledBack is the way back of a machine that may be shut down instead of moved, since its move does not end: back is what brings it home,
// nil if it stays where it went.
func (e emptying) stalledBack(g guest.Guest, back *module.Undo) *module.Undo {
	start := transport.Command{Script: startScript, Argv: e.startArgs(g), Mutates: true, Timeout: shutdownLimit(g, e.args.Shutdown) + startLimit}
	if back == nil {
		return &module.Undo{Host: e.node, Summary: fmt.Sprintf("start %s, if it was shut down", g), Command: start, Apart: true, Guest: e.startedHere(g)}
	}
	c := back.Command
	c.Stdin = []byte(shutDownUnit(e.node, g) + "\n") // All guests then have the same script, which the journal stores once.
	c.Script = `if [ -e "` + stoppedNotes + `vm:$2" ]; then
	read -r unit
	set -- "$1" "$2" "vm:$2" "" "" "$unit"
` + startScript + "\n\texit 0\nfi\n" + c.Script
	return &module.Undo{Host: e.node, Summary: back.Summary, Command: c, Apart: true, Guest: back.Guest} // its notes lie on the node
}

func (e emptying) startedHere(g guest.Guest) *module.Moved {
	return &module.Moved{Guest: g.String(), From: e.node, To: e.node, Why: "put back"}
}

func (e emptying) startArgs(g guest.Guest) []string {
	return []string{g.Kind.Tool(), strconv.Itoa(g.ID), g.SID(), "", "", shutDownUnit(e.node, g)}
}

// endedScript waits until a unit has ended: an hour at most, should nobody listen any more.
const endedScript = `ended() {
	n=0
	while [ -d "/sys/fs/cgroup/system.slice/$1.service" ]; do
		n=$((n + 1))
		[ "$n" -le 3600 ] || { echo "$1 is still at work" >&2; return 1; }
		sleep 1
	done
}
`

// bringBackScript takes a guest ($2, with the program $1) back from $3 to $4, if it still is where it was put and nothing holds it.
// With a reason in $5, it stays where it is. So does a guest that does not run: the closing step decides about that one.
// pvesh passes the migration on to the node that the guest is on. It runs in a unit, which an attempt after this one waits for: it would die
// with the connection, a container between its stop and its start. A node that does not answer would keep it waiting.
var bringBackScript = endedScript + quorateScript + haStateScript + remoteNodeFuncs + shellfile.Fill(bringBackFile, "caveat", module.UndoCaveat)

//go:embed drain_bring_back.sh
var bringBackFile string

// stop shuts a guest down for the time that the node is away.
func (e emptying) stop(g guest.Guest) module.Change {
	c := module.Change{
		ID: e.id(g), Host: e.node, Action: module.Update, Risk: module.RiskDisruptive, Group: startupGroup(e.node+"/stop", g),
		Impact:  module.Impact{Stops: []module.Stop{{Guest: g.String()}}},
		Slots:   map[string]int{"from " + e.node: max(e.workers, 1)},
		Summary: fmt.Sprintf("shut down %s until %s is back", g, e.node), Before: "running", After: "stopped",
		Recurs: true,
		Undo: &module.Undo{Host: e.node, Summary: "start " + g.String(), State: g.String() + " is shut down", Command: e.w.withStartOrder(g, transport.Command{
			Script: startScript, Argv: e.startArgs(g), Mutates: true, Timeout: shutdownLimit(g, e.args.Shutdown) + startLimit,
		}), Apart: true, Guest: e.startedHere(g)},
		Apply: func(ctx context.Context, t module.Target) error { return e.shutDown(ctx, t, g) },
	}
	return c
}

// startLimit bounds the start of a guest that was shut down.
const startLimit = 5 * time.Minute

// startScript starts a guest ($2, with the program $1) that was shut down for the node, or was left to go down with it ($5), unless it runs. One that the
// HA manager has stopped ($3, wanted in state $4) is started by it. A shutdown that is still at work, in the unit $6, is waited for: the guest goes down yet.
var startScript = guest.StartFunc + endedScript + haStateScript +
	`[ -e "` + stoppedNotes + `$3" ] || [ "$5" = ` + drainrecord.StoredStays + ` ] || exit 0
if [ -n "$4" ] && [ "$4" != ignored ]; then
	await_unlock "$1" "$2" || exit
	ha-manager set "$3" --state "$4" || exit 1
else
	ended "$6" || exit 1
	managed=$(ha_state "$3") || exit 1
	if [ "${managed:-ignored}" != ignored ]; then
		echo "` + module.UndoCaveat + `$2 is left to the HA manager, in state $managed"
	elif ! "$1" status "$2" | grep -qv -e stopped -e prelaunch; then # a paused VM is up; a backup's QEMU is not
		start_guest "$1" "$2" || exit
		"$1" status "$2" | grep -q running || { echo "$2 was started, and does not run" >&2; exit 1; }
	fi
fi
rm -f "` + stoppedNotes + `$3"`

// mover is moves.Move with what a drain adds: waiting for locks, trying again, and recording.
type mover struct {
	emptying
	guest   guest.Guest
	to      string
	options guest.Options
}

func (m *mover) job() *moves.Move {
	return &moves.Move{
		Guest: m.guest, Move: guest.Move{Target: m.to}, Actor: m.w.actor, Options: m.options, Shutdown: m.args.Shutdown, Timeout: m.args.Move, Bwlimit: m.args.Bwlimit, EndStalled: true,
		OnlyRunning: true,
	}
}
