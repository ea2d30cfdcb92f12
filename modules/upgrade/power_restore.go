package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// The module power_restore is the second half of the runbook cluster_start. It works through the shutdown record that
// power_off has left on the nodes. Each entry of that record names something to restore: a guest that ran (power.Ran),
// a guest whose onboot or HA state was changed (power.Onboot, power.HAState), stopped HA services (power.HAOff), or
// Ceph's noout flag (power.Flag). Entries that could not be restored stay open for the next run.
//
// Most failures are only warnings, so that as many guests as possible start. The last change fails if anything is left.

//go:embed power_restore.md
var powerRestoreDoc string

type powerRestoreArgs struct {
	CephWithin  time.Duration `hcl:"ceph_within,optional" default:"15m" doc:"How long to wait for Ceph's data; 0s skips this."`
	StartWithin time.Duration `hcl:"start_within,optional" default:"5m" min:"10s" doc:"Time for guests of the same startup order to start."`
	Dead        []string      `hcl:"dead,optional" doc:"Nodes that stay off. First check that they are off, because HA may start their guests elsewhere."`
	Skip        []int         `hcl:"skip,optional" doc:"IDs of guests to leave stopped."`
}

// Traits implements traits.Declarer.
func (powerRestoreArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 19}
}

func powerRestore() module.Module {
	return module.Define(module.Spec{
		Name: "power_restore", Summary: "Start the guests that ran before power_off, and revert its settings", Doc: powerRestoreDoc,
		Scope: module.PerCluster, Purpose: module.Procedure,
	}, module.Funcs[powerRestoreArgs, struct{}]{Plan: planPowerRestore})
}

// clusterRestore holds the state of one start of a whole cluster. Until the last step, a guest's failure only causes a
// warning, so that the other guests start.
type clusterRestore struct {
	args          powerRestoreArgs
	expectedNodes []string
	*powerView    // the reachable nodes (up), the guests (site) and the shutdown record
}

func planPowerRestore(ctx context.Context, t module.Target, args powerRestoreArgs) ([]module.Change, error) {
	// Tasks normally skip settings that a cluster stop has changed, such as noout. This task restores those settings, so
	// held.Ends lets the later tasks manage them again.
	held.Ends(t)
	nodes, err := nodesExceptDead(t, args.Dead)
	if err != nil {
		return nil, err
	}
	if forecast.Of(t).Will(forecast.PowersOn) { // the nodes may still be off
		c := powerStep(t.Cluster().Nodes[0], "restore", "start the guests that ran before the cluster stopped, and revert the temporary settings",
			func(context.Context, module.Target) error { return errors.New("a forecast cannot be applied") })
		c.Predicted = "the shutdown record is read when the nodes are on"
		return []module.Change{c}, nil
	}
	r := clusterRestore{args, nodes, readPowerView(ctx, t, nodes, powerReadTimeout)}
	switch {
	case len(r.up) == 0:
		return nil, errors.Join(errNoQuorum, r.unreachableErr)
	case r.record.Since() == "": // no entry is open
		t.Warn(r.up[0], "no shutdown record was found on "+strings.Join(r.up, ", ")+": no guest is started")
		return nil, nil
	case !r.hasCurrentConfigs():
		return nil, module.Refusals{{
			Gate: startGate, Saw: "the guests cannot be read from a node with quorum", Want: "quorum", Look: "pvecm status", Fix: "power on more nodes",
		}}
	}
	for _, node := range args.Dead {
		if r.site.Online(node) {
			return nil, module.Refusals{{Gate: startGate, Saw: node + " is online",
				Want: "only powered-off nodes listed as dead", Fix: `remove the node from the argument "dead"`}}
		}
	}
	r.warnOfStopProblems(t)
	r.orderServers(t, nil) // guests that provide storage or DNS start first; steps relies on this order
	return r.steps(), nil
}

// hasCurrentConfigs reports whether the guests' configurations were read from a node with quorum.
func (r clusterRestore) hasCurrentConfigs() bool {
	return r.quorate() && r.site.Missing("configs") == ""
}

// warnOfStopProblems repeats the problems of the cluster's stop, because its output may not have been read.
func (r clusterRestore) warnOfStopProblems(t module.Target) {
	if forced := r.guestsWhere(func(g guest.Guest) bool { return r.record.Has(power.Hard, g.SID()) }); len(forced) > 0 {
		t.Warn("", "the cluster stop forced "+guestList(forced)+" to power off: check the guest file systems and databases")
	}
	stoppedNodes := r.record.Pending(power.Stopped)
	if missed := lists.Without(r.expectedNodes, stoppedNodes...); len(missed) > 0 && len(stoppedNodes) > 0 {
		t.Warn("", fmt.Sprintf("%s did not respond when the cluster stop started: guests that ran there may be missing from the shutdown record", strings.Join(missed, ", ")))
	}
}

// shouldRun reports whether a guest must run according to the shutdown record. A guest that HA was stopping anyway
// stays stopped.
func (r clusterRestore) shouldRun(g guest.Guest) bool {
	switch {
	case slices.Contains(r.args.Skip, g.ID), g.Template:
		return false
	case g.ByHA():
		ranUnderHA := r.record.Has(power.Ran, g.SID()) && g.Managed.State == "started"
		stoppedInHAByPxrun := r.record.Has(power.HAState, g.SID())
		return stoppedInHAByPxrun || ranUnderHA
	}
	return r.record.Has(power.Ran, g.SID())
}

// needsStart reports whether a guest should run, but is not running or lacks the HA state "started".
func (r clusterRestore) needsStart(g guest.Guest) bool {
	notRequested := g.ByHA() && g.Managed.State != "started"
	return r.shouldRun(g) && (!r.runs(g) || notRequested)
}

// usable reports whether both pxrun and the cluster can reach a node.
func (r clusterRestore) usable(node string) bool {
	return slices.Contains(r.up, node) && r.site.Online(node)
}

func (r clusterRestore) startable(g guest.Guest) bool {
	movedByHA := g.ByHA() && slices.Contains(r.args.Dead, g.Node)
	return r.needsStart(g) && (r.usable(g.Node) || movedByHA)
}

// steps returns the changes of the start in their order.
func (r clusterRestore) steps() []module.Change {
	stoppedAt := r.record.Since()
	verify := r.newStep("close", "verify the cluster start, and remove the shutdown record of "+stoppedAt, r.verifyAndCloseRecord)
	return slices.Concat(r.cephSteps(), r.haSteps(), r.guestSteps(), r.onbootSteps(), []module.Change{verify})
}

// newStep returns one change.
func (r clusterRestore) newStep(id, summary string, apply func(context.Context, module.Target) error) module.Change {
	return powerStep(r.site.From, id, summary, apply)
}

func (r clusterRestore) cephSteps() (changes []module.Change) {
	if len(r.cephNodes()) == 0 {
		return nil
	}
	if r.args.CephWithin > 0 {
		changes = append(changes, r.newStep("ceph", "wait until all Ceph data is available", r.awaitCeph))
	}
	if r.record.Has(power.Flag, "noout") {
		changes = append(changes, r.newStep("noout", "unset Ceph's noout flag", r.unsetNoout))
	}
	return changes
}

func (r clusterRestore) awaitCeph(ctx context.Context, t module.Target) error {
	check := func(ctx context.Context) error {
		c, err := r.askCeph(ctx, t)
		if c != nil && c.Status.Serving() != "" { // Serving says why data is unavailable
			return errors.New(c.Status.Serving())
		}
		return err
	}
	err := t.WaitFor(ctx, module.Condition{
		Name: "all Ceph data is available", Timeout: r.args.CephWithin, Every: 5 * time.Second, Check: check,
	})
	if err != nil {
		return fmt.Errorf("%w\nTo start the guests anyway: pxrun apply cluster_start --arg ceph_within=0s", err)
	}
	return nil
}

func (r clusterRestore) unsetNoout(ctx context.Context, t module.Target) error {
	err := runOn(ctx, t, r.cephNodes()[0], "unset noout", nooutCommand("unset"))
	if err == nil { // record it now, because a noout flag that is found later was set by somebody else
		err = r.markDone(ctx, t, func(e power.Entry) bool { return e.Kind == power.Flag })
	}
	return onlyWarn(ctx, t, err)
}

// haSteps starts the HA services that pxrun has stopped, and lets HA recover the guests of nodes that stay off.
func (r clusterRestore) haSteps() (changes []module.Change) {
	stopped := lists.Filter(r.up, func(node string) bool { return r.nodes[node].haOff && r.record.Has(power.HAOff, node) })
	if len(stopped) > 0 {
		startHA := func(ctx context.Context, t module.Target) error {
			return runOnEach(ctx, t, stopped, "start the HA services", transport.Command{
				Argv: []string{"systemctl", "start", "pve-ha-crm", "pve-ha-lrm"}, Mutates: true, Timeout: 5 * time.Minute,
			})
		}
		changes = append(changes, r.newStep("ha", "start the HA services on "+strings.Join(stopped, ", "), startHA))
	}
	if dead := r.args.Dead; len(dead) > 0 && len(r.site.HA.Resources) > 0 {
		thaw := func(ctx context.Context, t module.Target) error {
			return runOn(ctx, t, r.site.From, "unfreeze HA resources", transport.Command{
				Script: thawScript, Argv: dead, Mutates: true, Timeout: time.Minute,
			})
		}
		changes = append(changes, r.newStep("dead", "let HA recover the guests of "+strings.Join(dead, ", "), thaw))
	}
	return changes
}

// thawScript lets HA fence the given dead nodes and recover their guests. HA keeps a node's guests frozen for as long
// as the last status of the node's agent says "restart".
const thawScript = `for n in "$@"; do
	f=/etc/pve/nodes/$n/lrm_status
	[ -e "$f" ] || continue
	status=$(sed 's/"restart"/"active"/' "$f") && printf '%s\n' "$status" >"$f" || exit 1
done`

// guestSteps returns one change for each stage: the guests with the same startup order.
func (r clusterRestore) guestSteps() (changes []module.Change) {
	queue := &moves.StartQueue{Servers: r.servers}
	for _, stage := range power.Stages(r.guestsWhere(r.startable)) {
		starts := r.queueStarts(queue, stage)
		startStage := func(ctx context.Context, t module.Target) error { return r.startStage(ctx, t, starts) }
		changes = append(changes, r.newStep(stageName(stage), "start "+guestList(stage), startStage))
	}
	return changes
}

// onbootSteps turns onboot on again. Where the stop failed to turn it off, the boot may have started an unwanted guest,
// which is shut down.
func (r clusterRestore) onbootSteps() []module.Change {
	guests := r.guestsWhere(func(g guest.Guest) bool { return r.record.Has(power.Onboot, g.SID()) && r.usable(g.Node) })
	if len(guests) == 0 {
		return nil
	}
	summary := "turn on onboot of " + guestList(guests) + " again"
	unwanted := lists.Filter(guests, r.startsUnwanted)
	if len(unwanted) > 0 {
		summary += ", and shut down " + guestList(unwanted) + ", which did not run before the stop"
	}
	restoreAll := func(ctx context.Context, t module.Target) error {
		restore := func(ctx context.Context, g guest.Guest) error { return r.restoreOnbootOrShutDown(ctx, t, g) }
		return onlyWarn(ctx, t, forGuestsByNode(ctx, guests, restore))
	}
	step := r.newStep("onboot", summary, restoreAll)
	step.Impact.Stops = stopsOf(unwanted).Stops
	return []module.Change{step}
}

// onlyWarn makes a failure a warning, unless the run must end.
func onlyWarn(ctx context.Context, t module.Target, err error) error {
	if err == nil {
		return nil
	}
	if stop := t.Rules().GoOn(ctx, t.Host().Name); stop != nil {
		return stop
	}
	t.Warn(t.Host().Name, err.Error())
	return nil
}

// verifyAndCloseRecord reads the cluster again, marks the restored entries as done, and fails if any entry remains.
func (r clusterRestore) verifyAndCloseRecord(ctx context.Context, t module.Target) error {
	r.powerView = readPowerView(ctx, t, r.expectedNodes, powerReadTimeout)
	if !r.hasCurrentConfigs() {
		return errNoQuorum
	}
	open, problems := r.findUnrestored(t)
	isRestored := func(e power.Entry) bool { return !open[power.Entry{Kind: e.Kind, Name: e.Name}] }
	if err := r.markDone(ctx, t, isRestored); err != nil {
		return err
	}
	if len(problems) > 0 {
		return fmt.Errorf("%s\nThese items stay in the shutdown record. Fix the cause, then run: pxrun apply cluster_start\n"+
			"If a node stays off, add --arg 'dead=[\"NODE\"]' to let HA recover its guests. "+
			"To leave a guest stopped, add --arg 'skip=[ID]'", strings.Join(problems, "\n"))
	}
	if len(r.up) < len(t.Cluster().Nodes) { // keep the record: its done entries must override the old copy on a node that returns
		return nil
	}
	return runOnEach(ctx, t, r.up, "remove the shutdown record", transport.Command{
		Argv: []string{"rm", "-f", power.File}, Mutates: true, Timeout: time.Minute,
	})
}

// findUnrestored returns the entries that must stay open, keyed by kind and name only, and the reasons for the user.
// It also warns about guests that run although they did not before the stop.
func (r clusterRestore) findUnrestored(t module.Target) (map[power.Entry]bool, []string) {
	open := map[power.Entry]bool{}
	var problems []string
	keepOpen := func(name, why string, kinds ...string) {
		problems = append(problems, why)
		for _, kind := range kinds {
			open[power.Entry{Kind: kind, Name: name}] = true
		}
	}
	for _, g := range r.site.Guests {
		if r.needsStart(g) {
			why := fmt.Sprintf("%s is not running on %s", g, g.Node)
			if g.Lock != "" {
				why += fmt.Sprintf(". It is locked (%s): check the guest, then run on its node: %s unlock %d", g.Lock, g.Kind.Tool(), g.ID)
			}
			keepOpen(g.SID(), why, power.Ran, power.HAState)
		}
		if !g.OnBoot && r.record.Has(power.Onboot, g.SID()) {
			keepOpen(g.SID(), "onboot is still off for "+g.String(), power.Onboot)
		}
		if r.record.Has(power.Onboot, g.SID()) && !r.record.Has(power.Ran, g.SID()) && r.runs(g) {
			t.Warn(g.Node, g.String()+" is running, but was not running before the cluster stopped")
		}
	}
	if r.record.Has(power.Flag, "noout") && len(r.cephNodes()) > 0 {
		keepOpen("noout", "Ceph's noout is still set", power.Flag)
	}
	// These entries name the guests that others need, such as a storage VM. Another attempt needs them for its start order.
	for _, name := range r.record.Pending(power.Serves) {
		open[power.Entry{Kind: power.Serves, Name: name}] = len(problems) > 0
	}
	return open, problems
}

// markDone marks entries of the shutdown record as done on the reachable nodes.
func (r clusterRestore) markDone(ctx context.Context, t module.Target, done func(power.Entry) bool) error {
	for entry, alreadyDone := range r.record {
		r.record[entry] = alreadyDone || done(entry)
	}
	return runOnEach(ctx, t, r.up, "write the shutdown record", power.Append(r.record))
}
