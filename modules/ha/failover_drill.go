package ha

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

//go:embed failover_drill.md
var failoverDrillDoc string

type failoverDrillArgs struct {
	Node     inventory.Refs `hcl:"node" doc:"The node whose failure is simulated." example:"cluster.lab.pve3"`
	Confirm  string         `hcl:"confirm" doc:"The node's name again, to confirm its reboot and its guests' downtime." example:"\"pve3\""`
	Target   time.Duration  `hcl:"target,optional" default:"4m" min:"1s" doc:"The drill fails if a guest's failover takes longer."`
	GiveUp   time.Duration  `hcl:"give_up,optional" default:"10m" min:"1m" doc:"When to stop waiting and bring the node back."`
	Return   time.Duration  `hcl:"return_within,optional" default:"20m" min:"1m" doc:"How long the node may take to rejoin."`
	Guests   string         `hcl:"guests,optional" default:"refuse" oneof:"refuse lose" doc:"Whether guests without HA may go down with the node."`
	Fence    *drillFence    `hcl:"fence,block" doc:"Cut the power through the node's BMC."`
	Findings string         `hcl:"fail_on,optional" default:"critical" oneof:"critical warning" doc:"The lowest severity that fails the health check."`
}

// Traits implements traits.Declarer.
func (*failoverDrillArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Availability, Rank: 6, Part: traits.AfterStart}
}

// drillFence is how the power is cut.
type drillFence struct {
	Address   string         `hcl:"address" doc:"The address of the node's BMC."`
	User      string         `hcl:"user" doc:"The user name on the BMC."`
	Password  secret.String  `hcl:"password" doc:"The password."`
	Interface string         `hcl:"interface,optional" default:"lanplus" oneof:"lanplus lan" doc:"IPMI 2.0 (lanplus) or 1.5 (lan)."`
	Via       inventory.Refs `hcl:"via,optional" doc:"The host that runs ipmitool (default: another node)."`
	Unproved  string         `hcl:"unproved,optional" default:"refuse" oneof:"refuse accept" doc:"Whether to cut power at an unverified BMC address."`
}

func (f *drillFence) args() fenceDeviceArgs {
	return fenceDeviceArgs{Address: f.Address, User: f.User, Password: f.Password, Interface: f.Interface, Via: f.Via, Unproved: f.Unproved, PowerWait: time.Minute}
}

// Validate checks that the node is named twice.
func (a *failoverDrillArgs) Validate() error {
	if len(a.Node) != 1 {
		return schema.At("node", fmt.Errorf("specify exactly one node, not %d", len(a.Node)))
	}
	if a.Confirm != a.Node[0] {
		return schema.At("confirm", fmt.Errorf("the argument \"confirm\" is %q, but the node is %q: set \"confirm\" to the node's name", a.Confirm, a.Node[0]))
	}
	if a.Fence != nil {
		device := a.Fence.args()
		return device.Validate()
	}
	return nil
}

type failoverDrillOut struct {
	HAGuests []string `hcl:"ha_guests" doc:"The node's HA guests."`
}

func failoverDrill(turns *turns) module.Module {
	return module.Define(module.Spec{
		Name: "failover_drill", Summary: "Simulate a node failure and measure the failover time of its HA guests", Doc: failoverDrillDoc, Scope: module.PerCluster,
		Risk:    module.RiskDestructive,
		Purpose: module.Procedure,
	}, module.Funcs[failoverDrillArgs, failoverDrillOut]{
		Plan: func(ctx context.Context, t module.Target, args failoverDrillArgs) ([]module.Change, error) {
			return planDrill(ctx, t, args, turns)
		},
		Read: func(ctx context.Context, t module.Target, args failoverDrillArgs) (failoverDrillOut, error) {
			w, err := look(ctx, t)
			if err != nil {
				return failoverDrillOut{}, err
			}
			return failoverDrillOut{HAGuests: w.startedOn(args.Node[0])}, nil
		},
	})
}

// startedOn lists the HA guests that are meant to run and are on a node.
func (w *world) startedOn(node string) []string {
	var out []string
	for _, r := range w.Resources {
		if v, ok := w.Service(r.SID); ok && v.Node == node && r.State == "started" {
			out = append(out, r.SID)
		}
	}
	slices.Sort(out)
	return out
}

func planDrill(ctx context.Context, t module.Target, args failoverDrillArgs, turns *turns) ([]module.Change, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	node := args.Node[0]
	if !slices.ContainsFunc(t.Hosts(), func(h inventory.Host) bool { return h.Name == node }) {
		return nil, module.Refusals{{
			Host: node, Gate: "failover drill on " + node, Saw: "the node is not part of this run: --limit or the \"hosts\" argument excludes it, or it failed earlier",
			Want: "a node that is part of the run",
			Fix:  "add the node to --limit and to the \"hosts\" argument",
		}}
	}
	if err := sitegate.Ask(ctx, t, node, module.Leaving, ""); err != nil { // the gates without guests
		return nil, err
	}
	if forecast.Of(t).Any() {
		return planGuardedOutage(ctx, t, drillChange(args, nil, "earlier tasks change the cluster first", turns))
	}
	w, err := look(ctx, t)
	if err != nil {
		return nil, err
	}
	snapshot := health.Read(ctx, t.Cluster().Nodes, t.Conn)
	wanted := pve.WantedCluster(t.Cluster(), t.Site())
	refusals := refuseUnhealthy(t, node, args, health.Judge(snapshot, wanted))
	ballot := votesOf(snapshot.States(), wanted.Cluster)
	outcome, err := w.predictDrill(ctx, t, node, ballot)
	if err != nil {
		return nil, err
	}
	refusals = append(refusals, w.drillGates(node, args, ballot, outcome)...)
	refusals = append(refusals, refuseUnstartable(t, node, outcome)...)
	refusals = append(refusals, refuseLostServers(ctx, t, node, "failover drill on "+node, snapshot.States())...)
	if refusal := cephBears(ctx, t, w.actor, node); refusal != nil {
		refusals = append(refusals, refusal)
	}
	refusals = append(refusals, gates.NextBoot(ctx, t, node, boot.Ahead{})...)
	if args.Fence == nil {
		dog, err := watchdogOn(ctx, t, node)
		if refusal := w.fencesItself(node, dog, err); refusal != nil {
			refusals = append(refusals, refusal)
		}
	} else {
		refusals = append(refusals, fenceRefuses(ctx, t, node, args.Fence.args())...)
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	return planGuardedOutage(ctx, t, drillChange(args, w.startedOn(node), "", turns))
}

// planGuardedOutage is planOutage for a change that obeys the gates of its host's guests.
func planGuardedOutage(ctx context.Context, t module.Target, c module.Change) ([]module.Change, error) {
	if len(t.Rules().Gates()) == 0 {
		return planOutage(ctx, t, c)
	}
	site, err := moves.Again(ctx, t, c.Host, c.Host)
	if err != nil {
		return nil, err
	}
	running := lists.Filter(site.Guests, func(g guest.Guest) bool {
		runs, known := site.Runs(g)
		return g.Node == c.Host && (runs || !known)
	})
	if err := sitegate.GuardRestart(ctx, t, &c, &c, lists.Map(running, moves.Gated)...); err != nil {
		return nil, err
	}
	return planOutage(ctx, t, c)
}

// fenceRefuses says what speaks against cutting a node off by its controller: it does not answer, or may be another's.
func fenceRefuses(ctx context.Context, t module.Target, node string, args fenceDeviceArgs) module.Refusals {
	d, err := deviceOf(ctx, t, node, args)
	if err != nil {
		return module.Refusals{d.refusal(err)}
	}
	power, err := d.status(ctx, t)
	if err != nil {
		return module.Refusals{d.refusal(err)}
	}
	whose := d.identify(ctx, t, power)
	for _, one := range []*module.Refusal{d.foreign(whose), d.unproved(whose)} {
		if one != nil {
			return module.Refusals{one}
		}
	}
	return nil
}

// fencesItself refuses to stop corosync on a node that would not restart itself by it: its guests would go on running there,
// while the others, which wait for no more than its lock to expire, start them a second time on the same disks. No finding
// that is to be ignored opens this gate. err is why the watchdog could not be read.
func (w *world) fencesItself(node string, dog watchState, err error) *module.Refusal {
	const look = "systemctl status watchdog-mux; ls -d /run/watchdog-mux.active; ha-manager status"
	r := &module.Refusal{
		Host: node, Gate: "failover drill on " + node, Want: "a watchdog that the LRM has armed, so that the node reboots when it loses quorum", Look: look,
		Fix: "fix the watchdog with the watchdog module, or add a \"fence\" block so that the drill cuts the power",
	}
	lrm, known := w.LRMs[node]
	// After a maintenance, an LRM stays in that state for as long as it has services, and holds its watchdog (pve-ha-manager 5.2.0, LRM.pm, work).
	returned := lrm.State == "maintenance" && lrm.Mode == "active" && len(w.startedOn(node)) > 0
	silence := ha.Silence(lrm.Time, w.Now, ha.WritesWithin)
	switch refusal := dog.refusal(node); {
	case err != nil:
		r.Saw = "cannot read the node's watchdog state: " + err.Error()
	case refusal != nil:
		r.Saw = refusal.Saw
	case !known || lrm.State != "active" && !returned:
		r.Saw = fmt.Sprintf("the node's LRM is in state %q, in which it does not arm the watchdog", lrm.State)
	case w.Now.IsZero():
		r.Saw = "cannot check the status of the node's LRM: the cluster's clock cannot be read"
	case silence != "":
		r.Saw = "the node's LRM " + silence
	case !dog.armed:
		r.Saw = "the node's watchdog is not armed: /run/watchdog-mux.active does not exist"
	default:
		return nil
	}
	return r
}

// votesOf counts the votes of a cluster as its members see them.
func votesOf(states []pve.NodeState, cluster string) pve.Ballot {
	members := pve.MembersOf(states, cluster)
	return failure.BallotOf(members, pve.SeenBy(pve.WithQuorum(members)))
}

// refuseUnhealthy refuses the problems of the cluster that are not accepted.
func refuseUnhealthy(t module.Target, node string, args failoverDrillArgs, r health.Report) (refusals module.Refusals) {
	policy := accept.PolicyOf(t)
	for _, f := range r.Findings {
		severe := f.Severity == pve.Critical || (args.Findings == "warning" && f.Severity == pve.Warning)
		if severe || (f.Check == "memory" && f.Node == node) {
			refusals = append(refusals, accept.RefuseProblem(t, policy, f.Problem(), &module.Refusal{
				Host: node, Gate: "failover drill on " + node, Saw: f.Saw, Want: "a healthy cluster", Look: f.Look, Fix: f.Remedy,
			})...)
		}
	}
	return refusals
}

// drillGates are the reasons not to cut a node off now: the drill may cost what it says, and no more.
func (w *world) drillGates(node string, args failoverDrillArgs, b pve.Ballot, o failure.Outcome) module.Refusals {
	var refusals module.Refusals
	gate := "failover drill on " + node
	refuse := func(saw, want, look, fix string) *module.Listed {
		return refusals.Add(&module.Refusal{Host: node, Gate: gate, Saw: saw, Want: want, Look: look, Fix: fix})
	}
	if !o.Quorum {
		refuse(fmt.Sprintf("without the node, %d of %d votes remain, but %d are needed", o.Votes.Left, b.Expected(), o.Votes.Needed), "quorum without the node",
			"pvecm status", b.Remedy())
	}
	if w.Manager == nil || len(w.startedOn(node)) == 0 {
		refuse("no HA guest is running on the node", "at least one running HA guest for the drill", "ha-manager status",
			"migrate an HA guest to the node, or choose another node")
	}
	if w.Manager != nil && (len(w.Manager.Maintenance) > 0 || w.Manager.Disarmed != "") {
		refuse("nodes in maintenance: "+names(w.Manager.Maintenance)+", disarmed: "+w.Manager.Disarmed, "no node in maintenance and HA armed", "ha-manager status", "end the maintenance first")
	}
	if w.Manager != nil {
		for sid, v := range w.Manager.Services {
			if v.State != "started" && v.State != "stopped" {
				refuse(fmt.Sprintf("%s is in state %s on %s", sid, v.State, v.Node), "HA guests in a stable state", "ha-manager status", "wait until the HA manager has finished")
			} else if why := w.Unconfirmed(sid); why != "" {
				refuse(why, "HA guests in a stable state", "ha-manager status", "wait until the guest is running")
			}
		}
	}
	for _, g := range o.Down {
		if g.Cause == failure.NoTarget {
			refuse(fmt.Sprintf("HA could not restart %s: %s", g.SID, g.Why), "another node for every HA guest", "ha-manager rules config",
				"change the rule, or set the guest's HA state to \"stopped\" for the drill")
		}
	}
	var lost []string
	for _, g := range w.mayRunOn(node) {
		if resource, listed := w.Resource(g.SID); !listed || resource.State == "ignored" {
			lost = append(lost, g.SID)
		}
	}
	if len(lost) > 0 && args.Guests != "lose" {
		slices.Sort(lost)
		refusal := refuse("guests without HA are or may be running, and would go down with the node: "+
			names(lost), "no running guests without HA", "qm list; pct list", "migrate these guests, or add them to HA")
		module.Offer(refusal, permit.Set("guests", "lose"))
	}
	slices.SortStableFunc(refusals, func(a, b *module.Refusal) int { return strings.Compare(a.Saw, b.Saw) })
	return refusals
}

// backInCluster starts corosync where that is safe: on a node that has restarted, or runs no guest. One that was cut off and goes
// on running guests may run them a second time, since HA starts them elsewhere: only a restart helps there.
var backInCluster = guest.RunningFunc + `systemctl is-active --quiet corosync && exit 0
guests=$(running_guests) || { echo "cannot tell which guests run here: restart the node by hand" >&2; exit 1; }
if [ -n "$guests" ]; then
	echo "guests run here that HA may have started elsewhere too: the watchdog restarts the node; if it does not, restart it by hand" >&2
	exit 1
fi
exec systemctl start corosync`

func drillChange(args failoverDrillArgs, guests []string, predicted string, turns *turns) module.Change {
	node := args.Node[0]
	how, fence := "stop corosync on "+node, map[string]string{}
	undo := &module.Undo{Host: node, Summary: "start corosync on " + node, State: node + " is disconnected from the cluster",
		Command: transport.Command{Script: backInCluster, Mutates: true, Timeout: time.Minute}}
	if args.Fence != nil {
		how, fence["address"] = "cut the power of "+node, args.Fence.Address
		// The password of its controller is not stored: until somebody has switched it on, the node does not answer, and this stays listed.
		undo.Summary = "power " + node + " on again (through its BMC, " + args.Fence.Address + ") and wait until it rejoins the cluster"
		undo.State = node + " was powered off through its BMC at " + args.Fence.Address
	}
	// The guests run again afterwards. planOutage raises the risk if one of them loses data.
	return module.Change{
		Undo: undo, Undoes: []string{node + "/drill"},
		ID: node + "/drill", Host: node, Action: module.Run, Risk: module.RiskDisruptive, Imperative: true, Predicted: predicted,
		Summary: how + ", measure the failover of its HA guests, then bring the node back online",
		After:   map[string]any{"ha_guests": guests, "target": args.Target.String()},
		Apply:   func(ctx context.Context, t module.Target) error { return runDrill(ctx, t, args, turns) },
	}
}
