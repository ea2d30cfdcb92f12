package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/guestrule"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed drain.md
var drainDoc string

type drainArgs struct {
	Mode string `hcl:"mode,optional" default:"always" oneof:"always auto" doc:"With \"auto\", a rolling block drains a node only if its update requires it."`

	Policy        string            `hcl:"policy,optional" default:"block" oneof:"auto migrate_with_disks shutdown leave block" doc:"The policy for VMs that cannot migrate live."`
	Containers    string            `hcl:"containers,optional" default:"block" oneof:"auto restart_container shutdown leave block" doc:"The policy for running containers."`
	Tags          map[string]string `hcl:"tagged,optional" doc:"Policies by tag." example:"{ \"k8s\" = \"shutdown\" }"`
	Guests        map[string]string `hcl:"guests,optional" doc:"Policies by guest ID. They override tags." example:"{ \"104\" = \"shutdown\" }"`
	IgnoreOptions []string          `hcl:"ignore_options,optional" doc:"Guest options not to check, as NAME or ID:NAME." example:"[\"args\", \"104:dev0\"]"`
	BringHome     string            `hcl:"bring_home,optional" default:"never" oneof:"never moved balanced" doc:"Which guests migrate back: none, all, or with \"balanced\" those on nodes with a higher memory load. HA guests return automatically."`
	Permanent     bool              `hcl:"permanent,optional" doc:"The node will not return, so \"auto\" stops no guest, and messages advise no policy that keeps guests there."`

	Reserve    string             `hcl:"reserve,optional" default:"2GiB" doc:"Memory to keep free per node, as a size or percentage." example:"\"10%\""`
	Overcommit bool               `hcl:"overcommit,optional" doc:"Allow overcommitting a target's memory."`
	Parallel   int                `hcl:"parallel,optional" min:"0" max:"64" doc:"Concurrent migrations; 0 uses the datacenter's max_workers."`
	Bwlimit    int                `hcl:"bwlimit,optional" min:"0" doc:"Bandwidth limit per guest in KiB/s; 0 uses the datacenter's limit."`
	Canary     inventory.NodeRefs `hcl:"canary,optional" doc:"Nodes to work on first." example:"[cluster.lab.pve3]"`
	AllowOwn   bool               `hcl:"allow_own,optional" doc:"Drain pxrun's own node even if the run could not continue after a reboot. The reboot module still refuses in that case."`

	DeferStops bool `hcl:"defer_stops,optional" doc:"Stop guests only just before the reboot."`
	QuorumLoss bool `hcl:"allow_quorum_loss,optional" doc:"Allow a two-node cluster without a QDevice to lose quorum. Refused while HA is active."`

	Shutdown time.Duration  `hcl:"shutdown_timeout,optional" default:"3m" min:"1s" doc:"Time limit for a shutdown, unless the guest's startup option sets down=. After that, the guest keeps running."`
	Move     time.Duration  `hcl:"move_timeout,optional" default:"2h" min:"1m" doc:"Time limit for one migration."`
	Lock     *time.Duration `hcl:"lock_timeout,optional" min:"0s" doc:"How long to wait for locked guests. By default, as long as the window allows, and at least 30m."`
	OnStall  string         `hcl:"on_stall,optional" default:"block" oneof:"block shutdown" doc:"pxrun cancels a VM's migration after move_timeout. With \"block\", the VM keeps running. With \"shutdown\", pxrun shuts it down."`
	Attempts int            `hcl:"attempts,optional" default:"2" min:"1" max:"10" doc:"Number of attempts per migration."`
	Wait     time.Duration  `hcl:"wait,optional" default:"5m" doc:"How long to repeat temporarily failing checks."`

	OnlyOld bool `hcl:"only_old_code,optional" doc:"Drain only VMs with an outdated QEMU process. Use this in a block that does not reboot."`
}

// GateRole implements sitegate.Guarded.
func (*drainArgs) GateRole() sitegate.Role { return sitegate.Leaves }

// Traits implements traits.Declarer.
func (*drainArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 10, Effects: forecast.Drains, Readiness: true}
}

// Validate checks policies, ids and the reserve.
func (a *drainArgs) Validate() error {
	var errs []error
	check := func(path, policy string) {
		if !slices.Contains(guestrule.Names, policy) {
			errs = append(errs, schema.At(path, fmt.Errorf("unknown policy %q: use one of %s", policy, strings.Join(guestrule.Names, ", "))))
		}
	}
	for _, tag := range slices.Sorted(maps.Keys(a.Tags)) {
		check(fmt.Sprintf("tagged[%q]", tag), a.Tags[tag])
	}
	for _, id := range slices.Sorted(maps.Keys(a.Guests)) {
		if n, err := strconv.Atoi(id); err != nil || n < 100 {
			errs = append(errs, schema.At(fmt.Sprintf("guests[%q]", id), fmt.Errorf("%q is not a valid guest ID", id)))
		}
		check(fmt.Sprintf("guests[%q]", id), a.Guests[id])
	}
	if _, err := reserveOf(a.Reserve); err != nil {
		errs = append(errs, schema.At("reserve", err))
	}
	return errors.Join(errs...)
}

// reserveOf reads "2GiB" or "10%".
func reserveOf(text string) (rolling.Reserve, error) {
	if percent, ok := strings.CutSuffix(text, "%"); ok {
		n, err := strconv.Atoi(percent)
		if err != nil || n < 0 || n > 90 {
			return rolling.Reserve{}, fmt.Errorf("invalid memory percentage %q: use 0%% to 90%%", text)
		}
		return rolling.Reserve{Percent: n}, nil
	}
	bytes, err := input.Size(text)
	if err != nil {
		return rolling.Reserve{}, err
	}
	return rolling.Reserve{Bytes: bytes}, nil
}

func (a drainArgs) policies() rolling.Policies {
	p := rolling.Policies{Default: rolling.Policy(a.Policy), Containers: rolling.Policy(a.Containers), Tags: map[string]rolling.Policy{}, Guests: map[int]rolling.Policy{}}
	p.IgnoreOptions, p.Permanent = a.IgnoreOptions, a.Permanent
	for tag, policy := range a.Tags {
		p.Tags[tag] = rolling.Policy(policy)
	}
	for id, policy := range a.Guests {
		if n, err := strconv.Atoi(id); err == nil {
			p.Guests[n] = rolling.Policy(policy)
		}
	}
	return p
}

type drainOut struct {
	Empty bool     `hcl:"empty" doc:"Whether all guests that must leave have left."`
	Left  []string `hcl:"left" doc:"Guests that may keep running on the node."`
}

// drainer is the module with what it knows of the machine that pxrun runs on.
type drainer struct {
	ownBootID func() string
	// ownMachine lists the machine's identities, by which the guest that pxrun runs in is found; "" if it cannot be told.
	ownMachine func() string
}

func drain(ownBootID, ownMachine func() string) module.Module {
	d := drainer{ownBootID, ownMachine}
	return watchingDrain{module.DefineRoller(module.Spec{
		Name: "drain", Summary: "Take a node out of service, and migrate its running guests away", Doc: drainDoc,
		Risk: module.RiskDisruptive, Serves: true, Replans: true,
		Purpose: module.Procedure,
	}, module.Funcs[drainArgs, drainOut]{Plan: d.plan, Read: readDrain}, d.roll)}
}

// situation is what decisions about one node rest on.
func (d drainer) situation(t module.Target, w *world, args drainArgs, node string, away []string) rolling.Situation {
	reserve, _ := reserveOf(args.Reserve) // validated
	return rolling.Situation{
		Site: w.Site, Ballot: w.ballot(), Nodes: []rolling.Node{{Name: node}}, Away: away,
		Policies: w.successors.dropUnconfirmedPolicies(args.policies()), Return: rolling.Return(args.BringHome),
		Reserve: reserve, Overcommit: args.Overcommit, Speeds: w.speeds(args),
		Scheduler: w.Scheduler, Space: w.Space, Drained: slices.Sorted(maps.Keys(w.ledgers)),
		DeferStops: args.DeferStops && w.isSmallCluster(), QuorumLoss: args.QuorumLoss, Servers: w.servers, Spares: w.spares,
		Apart: sitegate.Tags(t), Rollback: t.Upgrade().RollsBack(), DisabledRules: w.disabledRules(),
	}
}

func (d drainer) plan(ctx context.Context, t module.Target, args drainArgs) ([]module.Change, error) {
	b := t.Block()
	if b != nil && b.Planning {
		return args.predictDrain(ctx, t)
	}
	if b == nil && followsRelease(t) {
		return args.predictDrain(ctx, t)
	}
	// Once the drain has stopped or moved a container that needs cgroup v1, major_install cannot see it.
	if h, _ := t.Upgrade().LastRoll().Find(t.Host().Name); forecast.Work(h).Will(forecast.NextRelease) {
		if err := refuseIncompatible(ctx, t); err != nil {
			return nil, err
		}
	}
	changes, waited, err := d.decide(ctx, t, args)
	if waited && err == nil && len(changes) > 0 {
		// What the gates waited for may have brought guests, or taken them.
		changes, _, err = d.decide(ctx, t, args)
	}
	return changes, err
}

// decide reads the cluster and the gates. waited says that the gates were closed at first.
func (d drainer) decide(ctx context.Context, t module.Target, args drainArgs) (changes []module.Change, waited bool, err error) {
	node, b := t.Host().Name, t.Block()
	var away, later []string
	if b != nil {
		away, later = b.Out(), b.Later
	}
	if w := args.readBeforeInPlace(ctx, t, node, away); w != nil && !w.isInHAMaintenance(node) {
		return emptying{node: node, args: args, w: w}.planInPlace(ctx, t)
	}
	w, err := readClusterAfterStarts(ctx, t, node, away)
	if err != nil {
		changes, err = drainWithoutClusterState(ctx, t, args, err)
		return changes, false, err
	}
	if migrated, err := w.awaitEarlierMigrations(ctx, t, node, args.Move); err != nil {
		return nil, false, err
	} else if migrated {
		return d.decide(transport.Afresh(ctx), t, args)
	}
	if rollbacks.Tolerates(t).BrokenNodes {
		if starts := w.planRejoins(ctx, t, append([]string{node}, later...)); len(starts) > 0 {
			return starts, false, nil
		}
		w.assumeRejoined([]string{node})
		if starts := w.planHAAgentStarts(ctx, t, append([]string{node}, later...)); len(starts) > 0 {
			return starts, false, nil
		}
	}
	if held := w.refuseAnyReserved(t.Run(), module.Roll{}); b == nil && len(held) > 0 { // in a block, roll has checked it
		return nil, false, held
	}
	silent := w.silence != ""
	if silent {
		if err := w.awaitCeph(ctx, t, node, args.Wait); err != nil {
			return nil, false, err
		}
	}
	old, closed, err := readLedgers(ctx, t, node)
	if err != nil {
		return nil, false, err
	}
	if !slices.Contains(w.Names(), node) {
		return nil, false, module.Refusals{{Host: node, Gate: "drain " + node, Saw: "the node is not a member of the cluster", Want: "a cluster member", Look: "pvecm nodes"}}
	}
	if w.isSmallCluster() && old != nil && old.Run == t.Run() {
		// The guests that a reboot during manual work has started are not shut down a second time.
		if heldBy, _, err := readHandover(ctx, t, node); err != nil || heldBy != "" {
			return nil, false, err
		}
	}
	e := emptying{node: node, args: args, w: w, old: old, closed: closed, workers: workersOf(w, args)}
	if refusals := e.taken(t); len(refusals) > 0 {
		return nil, false, refusals
	}
	if args.decideDrain(t, old).InPlace {
		return e.planInPlace(ctx, t)
	}
	policy := accept.PolicyOf(t)
	plans, err := d.chooseTargets(ctx, t, &e)
	if err != nil {
		return nil, false, err
	}
	e.keepStopped = e.findSwitchedOff(ctx, t)
	changes = e.changes(t, plans)
	if len(changes) == 0 {
		return nil, false, nil
	}
	if refusals := refuseToStop(ctx, t, policy, args.guestsToStop(plans, false)); len(refusals) > 0 {
		return nil, false, refusals
	}
	if args.isForRepair(t, node) {
		policy = policy.ForRepairOf(node)
	}
	work, check := args.decideDrain(t, old), mayGoDown
	if work.Reboot == rolling.Yes && t.Performing() { // wait for what delays the reboot before any guest stops
		check = mayReboot
	}
	options := gateOptions{
		Gate: "drain " + node, Away: away, Policy: policy, Outage: e.drainOutage(plans, work),
		Noout: old.Noouts(), QuorumLoss: args.QuorumLoss, Settle: e.gateWait(t, t.Performing()),
		BackupWait: args.backupWait(t),
	}
	refusals, waitedForOthers, err := e.askAboutGuests(ctx, t, w.interruptedGuests(plans, work.Reboot), options)
	if err == nil && len(refusals) == 0 {
		refusals, waited, err = check(ctx, t, node, options)
	}
	if err != nil {
		return nil, false, err
	}
	if len(refusals) > 0 {
		return nil, waited, refusals
	}
	return changes, waited || waitedForOthers || silent, nil
}

// chooseTargets decides what happens to each guest of the node, and notes in e which shutdowns have to wait.
func (d drainer) chooseTargets(ctx context.Context, t module.Target, e *emptying) ([]rolling.Plan, error) {
	node, args, w, b := e.node, e.args, e.w, t.Block()
	policy := accept.PolicyOf(t)
	var away, later, done, failed []string
	if b != nil {
		away, later, done, failed = b.Out(), b.Later, b.Done, b.Failed
	}
	if b == nil {
		w.successors.warnOfUnconfirmedPolicies(t, args)
	}
	s := d.situation(t, w, args, node, away)
	w.addAbsences(&s, policy)
	s.Done, s.Failed, s.Suspended = done, failed, e.old.SuspendedIDs(w.Site)
	s.Preconditions = w.consult(ctx, t, []string{node})
	if s.DeferStops = s.DeferStops && b != nil; s.DeferStops {
		s.Nodes[0].Work.Reboot = rolling.No // what a reboot needs is left to that task
	}
	e.deferring = s.DeferStops
	if b != nil {
		s.Favor, e.inTrial, s.Stays = b.Favor, b.InTrial, decidedStays(t, node)
		h, _ := t.Upgrade().LastRoll().Find(node)
		s.Nodes[0].Work.KeepsGuests = args.keepsGuests(h, e.old, t.Run(), w.HA)
	}
	for _, name := range later {
		h, _ := t.Upgrade().LastRoll().Find(name)
		work := rolling.Work{InPlace: args.workFor(t, h, w.ledgers[name]).InPlace}
		work.KeepsGuests = args.keepsGuests(h, w.ledgers[name], t.Run(), w.HA)
		s.Nodes = append(s.Nodes, rolling.Node{Name: name, Work: work}) // so that room is left for what must leave them
	}
	var err error
	if s.Only, err = args.guestsToDrain(ctx, t, append([]string{node}, later...)...); err != nil {
		return nil, err
	}
	w.addDowngrades(t, s.Nodes)
	w.readMachines(ctx, t, s.Nodes)
	if unread := w.unreadQueries.refuseUnaccepted(t); len(unread) > 0 {
		return nil, unread
	}
	plans := rolling.Targets(s, node, away)
	if withdrawUnstartable(ctx, t, s.Stays, slowToMigrate(plans)) {
		recordStays(t, s.Stays)
		plans = rolling.Targets(s, node, away)
	}
	if s.Unstartable = w.findUnstartable(ctx, t, rolling.OfferedStops(rolling.BlocksOf(plans))); len(s.Unstartable) > 0 {
		plans = rolling.Targets(s, node, away)
	}
	if refusals := w.successors.refuse(rolling.OfferAuto(s, rolling.BlocksOf(plans))); len(refusals) > 0 {
		if needed := w.busyReplicaTargets(plans, b); len(needed) > 0 {
			return nil, &module.NeedsHostsError{Cause: refusals, Hosts: needed}
		}
		return nil, refusals
	}
	if b == nil {
		if _, refusals := w.reviewReplicas(ctx, t, plans, false); len(refusals) > 0 {
			return nil, refusals
		}
	}
	if refusals, err := w.tryRoutes(ctx, t, policy, args.routes(plans)); err != nil {
		return nil, err
	} else if len(refusals) > 0 {
		return nil, refusals
	}
	return plans, nil
}

// gateWait is how long closed gates are read again. The task that has locked a guest closes a gate too, and gets as long as the lock,
// except in a plan.
func (e emptying) gateWait(t module.Target, performing bool) time.Duration {
	holdsBackups := e.w.servers.ServesBackups(e.node) || slices.ContainsFunc(e.w.servers.Guests(), func(g guest.Guest) bool {
		return g.Node == e.node && e.w.servers.HoldsBackups(g.ID)
	})
	locked := func(g guest.Guest) bool {
		if g.Node != e.node {
			return holdsBackups && g.Lock == "backup"
		}
		return g.Lock != "" && g.Lock != hibernated
	}
	if performing && slices.ContainsFunc(e.w.Guests, locked) && e.args.Wait > 0 {
		return max(e.args.Wait, e.args.lockWait(t))
	}
	return e.args.Wait
}

// workersOf is how many guests may leave the node at once.
func workersOf(w *world, args drainArgs) int {
	switch {
	case args.Parallel > 0:
		return args.Parallel
	case w.MaxWorkers > 0:
		return w.MaxWorkers
	}
	return 4 // the HA manager's own default (reference §5.5)
}

var gateTitles = map[rolling.Gate]string{
	rolling.VotesGate:   "quorum is at risk",
	rolling.CephGate:    "Ceph cannot tolerate losing the node",
	rolling.MemoryGate:  "the other nodes do not have enough free memory",
	rolling.GuestGate:   "a guest cannot leave its node",
	rolling.SingleGate:  "no other node can run the guests",
	rolling.HAGate:      "HA cannot handle a guest",
	rolling.ServerGate:  "the cluster depends on a guest or node",
	rolling.OwnGate:     "pxrun would stop itself",
	rolling.AwayGate:    "too many nodes would be out of service",
	rolling.UnknownGate: "the cluster state is unknown",
}

// refusalsOf makes refusals of what stands against a node, or against all.
func refusalsOf(blocks []rolling.Block) module.Refusals {
	var out module.Refusals
	for _, b := range rolling.ByGuest(blocks) {
		saw := b.Saw
		if b.Guest != "" {
			saw = b.Guest + ": " + saw
		}
		out = append(out, module.WithOverride(&module.Refusal{
			Host: b.Node, Gate: gateTitles[b.Gate], Guest: b.Guest, Problem: b.Name(),
			Saw: saw, Want: b.Want, Look: b.Look, Fix: b.Fix, Advice: b.Advice,
		}, b.Override))
	}
	return out
}

func readDrain(ctx context.Context, t module.Target, _ drainArgs) (drainOut, error) {
	node := t.Host().Name
	running, err := members.Read(ctx, t, node, guest.ReadRunning)
	if err != nil {
		return drainOut{}, err
	}
	l, err := readLedger(ctx, t, node)
	if err != nil {
		return drainOut{}, err
	}
	out := drainOut{Empty: true, Left: []string{}}
	for _, id := range slices.Sorted(maps.Keys(running)) {
		sid := fmt.Sprintf("%s:%d", running[id], id)
		if g, ok := l.Find(sid); ok && g.MayRun() {
			out.Left = append(out.Left, sid)
			continue
		}
		out.Empty = false
	}
	return out, nil
}
