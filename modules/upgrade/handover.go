package upgrade

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
)

// The module handover gives a drained node to a person, for example to replace hardware. It checks that the cluster
// tolerates losing the node, reserves the node so that no other run uses it (handover_hold.go), and waits until the
// person confirms that the work is done.

//go:embed handover.md
var handoverDoc string

const handoverModule = "handover"

type handoverArgs struct {
	NotifyAfter time.Duration  `hcl:"notify_after,optional" default:"4h" min:"0s" doc:"How often pxrun sends a reminder that the node is still out of service. The value 0s disables the reminders."`
	Return      time.Duration  `hcl:"return_within,optional" default:"30m" min:"10s" doc:"How long the node may take to respond after you confirm that your work is done."`
	Wait        time.Duration  `hcl:"wait,optional" default:"5m" doc:"How long to wait for a gate (safety check) that fails temporarily. After this time, pxrun refuses to continue."`
	Tolerate    inventory.Refs `hcl:"tolerate,optional" doc:"Other nodes that may be down or in maintenance." example:"[cluster.lab.pve5]"`
	Accept      []string       `hcl:"ceph_accept,optional" doc:"Ceph health checks to ignore." example:"[\"OSD_DOWN\"]"`
	Ignore      []string       `hcl:"ignore,optional" doc:"The gates (safety checks) to ignore. Valid names: others, links, clocks, ha, tasks, ceph_flags." example:"[\"links\"]"`

	Decided map[string]string `hcl:"decided,optional" doc:"pxrun checks for problems that could affect the node's next boot. List here the warnings that you accept. Each key is the exact name that the error message shows. Each value is your reason, which appears in the report." example:"{ \"network:pending\" = \"tested on pve1\" }"`
}

// Traits implements traits.Declarer.
func (*handoverArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 4, Effects: forecast.HandsOver}
}

// Validate checks the names of gates, and that reminders do not flood anybody.
func (a *handoverArgs) Validate() error {
	if a.NotifyAfter > 0 && a.NotifyAfter < time.Minute {
		return schema.At("notify_after", fmt.Errorf("%s is too short: use at least 1m, or 0s to disable the reminders", a.NotifyAfter))
	}
	if err := gates.CheckIgnore(a.Ignore); err != nil {
		return schema.At("ignore", err)
	}
	return nil
}

func handover() module.Module {
	return module.Define(module.Spec{
		Name: handoverModule, Summary: "Check that a drained node can safely go down, then wait for manual work", Doc: handoverDoc,
		Risk:          module.RiskDisruptive,
		ExplicitFacts: true,
		Purpose:       module.Procedure,
	}, module.Funcs[handoverArgs, struct{}]{Plan: planHandover})
}

func planHandover(ctx context.Context, t module.Target, args handoverArgs) ([]module.Change, error) {
	host := t.Host().Name
	if t.Block() == nil {
		return nil, module.Refusals{{
			Host: host, Gate: "hand over " + host, Saw: "the task is not in a rolling block",
			Want: "a rolling block with the tasks \"drain\", \"handover\" and \"release\"",
			Look: "pxrun runbooks show maintenance",
		}}
	}
	reservingRun, confirmedRun, err := readHandover(ctx, t, host)
	alreadyDone := confirmedRun != "" && confirmedRun == t.Run()
	if err != nil || alreadyDone {
		return nil, err
	}
	h := &manualHandover{host: host, args: args, resumed: reservingRun != ""}
	if !h.resumed {
		const repin = false // a handover does not repair the boot loader
		if refusals := planNextBoot(ctx, t, host, args.Decided, repin); len(refusals) > 0 {
			return nil, refusals
		}
	}
	// Prepares lets the engine revert a change after a failure and return the node to service. That is unsafe once a
	// person may be working on the node, so only a new reservation sets Prepares.
	return []module.Change{{
		ID: HoldID(host), Host: host, Action: module.Run, Imperative: true, Undo: reservationUndo(host), Prepares: !h.resumed,
		Summary: "verify that the cluster tolerates losing " + host + ", and reserve it", Apply: h.reserve,
	}, {
		ID: host + "/handover", Host: host, Action: module.Run, Imperative: true, Risk: module.RiskDisruptive,
		Summary: "wait until the work on " + host + " is confirmed as done", Apply: h.await,
		Impact: module.Impact{Excludes: []string{"the manual work"}}, // the plan's estimated duration omits this
	}}, nil
}

// manualHandover is the state of one node's handover to a person for manual work.
type manualHandover struct {
	host string
	args handoverArgs
	// resumed says that the node was handed over before, so somebody may be working on it.
	resumed bool
	// state is the message for the person. reserve sets it from the results of the gates.
	state string
}

// reserve checks in parallel that the node may go down and that it would boot again, and then writes the reservation.
func (h *manualHandover) reserve(ctx context.Context, t module.Target) error {
	options := gateOptionsOf(ctx, t, h.host, rebootArgs{Tolerate: h.args.Tolerate, Accept: h.args.Accept, Ignore: h.args.Ignore})
	options.Gate = "hand over " + h.host
	options.Policy = options.Policy.ForRepairOf(h.host)
	if !h.resumed {
		options.Settle = h.args.Wait // how long to wait for a closed gate
	}
	var bootRefusals module.Refusals
	var noPendingInstalls boot.Ahead
	checkBoot := func() { bootRefusals = gates.NextBoot(ctx, t, h.host, h.args.Decided, noPendingInstalls) }
	var bootCheck conc.WaitGroup
	bootCheck.Go(checkBoot)
	refusals, waited, err := mayGoDown(ctx, t, h.host, options)
	bootCheck.Wait()
	if err != nil {
		return err
	}
	if waited { // the first result may be outdated
		checkBoot()
	}
	refusals = append(refusals, bootRefusals...)
	// A resumed handover only shows the refusals in its message, or the node could never return to service.
	if len(refusals) > 0 && !h.resumed {
		return refusals
	}
	nodes := 1
	if c := t.Cluster(); c != nil {
		nodes = len(c.Nodes)
	}
	single := nodes == 1
	quorumLoss := nodes == 2 && options.QuorumLoss
	remainingGuests := options.Stay
	h.state = handoverState(h.host, remainingGuests, refusals, single, quorumLoss)
	return writeRunID(ctx, t, h.host, pve.HandoverNote)
}

// handoverState tells the person what they may do with the node. running lists the guests that remain on it, and
// closed the gates that have failed. A single node, or one of two with quorumLoss, goes down without any redundancy.
func handoverState(host string, running []string, closed module.Refusals, single, quorumLoss bool) string {
	ready := "the cluster tolerates losing " + host
	empty := host + " is empty and the cluster tolerates losing it"
	cost := ""
	if single || quorumLoss {
		ready, empty = host+" is ready for the work", host+" is empty"
	}
	if quorumLoss {
		cost = "; the other node has no quorum while this node is down"
	}
	switch {
	case len(closed) > 0:
		return fmt.Sprintf("%s is still out of service, but do NOT power it off now: %s", host, closed[0].Saw)
	case len(running) > 0:
		return fmt.Sprintf("%s, but the node still runs %s: shut down the node cleanly before you cut the power%s",
			ready, strings.Join(slices.Sorted(slices.Values(running)), ", "), cost)
	}
	return empty + ": you may reboot it or power it off" + cost
}

// await waits for the person's confirmation, and then for the node to respond.
func (h *manualHandover) await(ctx context.Context, t module.Target) error {
	err := module.HandOver(ctx, t, module.Handover{Host: h.host, State: h.state, RemindEvery: h.args.NotifyAfter})
	if err == nil {
		err = t.WaitFor(ctx, module.Condition{
			Name: h.host + " responds", Timeout: h.args.Return,
			Check: func(ctx context.Context) error {
				_, _, err := readHandover(ctx, t, h.host)
				return err
			},
		})
	}
	if err != nil {
		t.Warn(h.host, "the node stays out of service. Resume the run when the work is done and the node is up.")
		return err
	}
	return writeRunID(ctx, t, h.host, confirmedFile)
}
