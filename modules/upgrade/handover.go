package upgrade

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
)

// The module handover gives a drained node to a person, for example to replace hardware. It checks that the cluster tolerates
// losing the node, reserves the node, and waits until the person confirms that the work is done.
//
// On a reserved node, the file pve.HandoverNote holds the ID of the waiting run. Other runs then refuse to start a rolling
// block or to return that node to service.

//go:embed handover.md
var handoverDoc string

const handoverModule = "handover"

type handoverArgs struct {
	NotifyAfter time.Duration `hcl:"notify_after,optional" default:"4h" min:"0s" doc:"Interval between reminders; 0s disables them."`
	Return      time.Duration `hcl:"return_within,optional" default:"30m" min:"10s" doc:"How long the node may take to respond after your confirmation."`
	Wait        time.Duration `hcl:"wait,optional" default:"5m" doc:"How long to repeat temporarily failing checks."`
}

// Traits implements traits.Declarer.
func (*handoverArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 15, Effects: forecast.HandsOver}
}

// Validate checks the names of gates, and that reminders do not flood anybody.
func (a *handoverArgs) Validate() error {
	if a.NotifyAfter > 0 && a.NotifyAfter < time.Minute {
		return schema.At("notify_after", fmt.Errorf("%s is too short: use at least 1m, or 0s to disable the reminders", a.NotifyAfter))
	}
	return nil
}

func handover() module.Module {
	return module.Define(module.Spec{
		Name: handoverModule, Summary: "Check that a drained node can safely go down, then wait for manual work", Doc: handoverDoc,
		Risk:    module.RiskDisruptive,
		Purpose: module.Procedure,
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
		if refusals := planNextBoot(ctx, t, host, repin); len(refusals) > 0 {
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
	options := gateOptionsOf(ctx, t, h.host, rebootArgs{})
	options.Gate = "hand over " + h.host
	options.Policy = options.Policy.ForRepairOf(h.host)
	if !h.resumed {
		options.Settle = h.args.Wait // how long to wait for a closed gate
	}
	var bootRefusals module.Refusals
	var noPendingInstalls boot.Ahead
	checkBoot := func() { bootRefusals = gates.NextBoot(ctx, t, h.host, noPendingInstalls) }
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
	err := t.Outside().HandOver(ctx, module.Handover{Host: h.host, State: h.state, RemindEvery: h.args.NotifyAfter})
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

// confirmedFile names the last run in which the manual work was confirmed as done. The file outlives the node's
// reservation, so that resuming that run does not drain the node again.
const confirmedFile = notesDir + "/handover-done"

// HoldID is the id of the temporary change that reserves a host for manual work.
func HoldID(host string) string { return host + "/hold" }

// reservationUndo runs only on the node itself. If the node is off, the reservation outlasts a pxrun release.
func reservationUndo(host string) *module.Undo {
	return &module.Undo{
		Host: host, Summary: "end the reservation of " + host + " for manual work", State: host + " is reserved for manual work",
		Command: transport.Command{Argv: []string{"rm", "-f", pve.HandoverNote}, Mutates: true},
	}
}

// readHandover returns the run that has reserved the node, and the last run whose manual work was confirmed. Each is
// "" if there is no such run.
func readHandover(ctx context.Context, t module.Target, host string) (heldBy, confirmedIn string, err error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return "", "", err
	}
	probe := transport.Command{
		Script: `for f in "$@"; do run=; if [ -e "$f" ]; then run=$(cat "$f") || exit 1; fi; echo "$run"; done`,
		Argv:   []string{pve.HandoverNote, confirmedFile}, Timeout: askTimeout,
		EmptyIf: "[ ! -e " + pve.HandoverNote + " ] && [ ! -e " + confirmedFile + " ]",
	}
	r, err := conn.Run(ctx, probe)
	if err := cmp.Or(err, r.Err(probe)); err != nil {
		return "", "", fmt.Errorf("cannot read the node's reservation: %w", err)
	}
	heldBy, confirmedIn, _ = strings.Cut(string(r.Stdout), "\n")
	return heldBy, strings.TrimSpace(confirmedIn), nil
}

// writeRunID stores the ID of the run in a file that survives a power cut.
func writeRunID(ctx context.Context, t module.Target, host, file string) error {
	id := []byte(t.Run() + "\n")
	return runOn(ctx, t, host, "write "+file, transport.Command{
		Script: "umask 077\nmkdir -p " + notesDir + "\n" + safefile.WriteRecord(id),
		Argv:   []string{file}, Stdin: id, Mutates: true, Timeout: time.Minute,
	})
}

// reservedBy is the run that has reserved a node for manual work; "" if none has.
func (w *world) reservedBy(node string) string {
	return lists.First(w.states, func(s pve.NodeState) bool { return s.Host == node }).HandedOverBy
}

// refuseReserved refuses a node that another run has reserved. It accepts the node if this run's planned changes
// (earlier) include a handover of it, because a person must then confirm in this run that the work is done.
func (w *world) refuseReserved(node, run string, earlier forecast.Earlier) module.Refusals {
	holder := w.reservedBy(node)
	if holder == "" || holder == run || earlier.On(node).Will(forecast.HandsOver) {
		return nil
	}
	return module.Refusals{{
		Host: node, Gate: "maintenance of " + node, Saw: "run " + holder + " has reserved the node for manual work", Want: "confirmation that the work is done",
		Look: "cat " + pve.HandoverNote, Fix: "when the work is done: pxrun resume " + holder + ", or pxrun maintenance " + node,
	}}
}

// refuseAnyReserved keeps a rolling block from starting while any node is reserved for manual work. Such a node may
// lose power at any time.
func (w *world) refuseAnyReserved(run string, r module.Roll) module.Refusals {
	var all module.Refusals
	for _, s := range w.states {
		h, _ := r.Find(s.Host)
		all = append(all, w.refuseReserved(s.Host, run, forecast.Work(h))...)
	}
	return all
}

// planEndReservation is the change that ends a node's reservation, if it has one.
func (w *world) planEndReservation(node string) []module.Change {
	if w.reservedBy(node) == "" {
		return nil
	}
	undo := reservationUndo(node)
	return []module.Change{{
		ID: node + "/unhold", Host: node, Action: module.Update, Summary: undo.Summary, Undoes: []string{HoldID(node)},
		Apply: func(ctx context.Context, t module.Target) error {
			return runOn(ctx, t, node, "end the node's reservation", undo.Command)
		},
	}}
}
