package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// This file builds the changes that bring a cluster back after it was shut down as a whole. They revert what the
// shutdown record (r.record) lists. r.up are the reachable nodes, and r.site.From is a node with quorum.
//
// Most failures are only warnings, so that as many guests as possible start. The last change fails if anything is left.

// steps returns the changes of the start in their order.
func (r clusterRestore) steps() []module.Change {
	stoppedAt := r.record.Since()
	verify := r.newStep("close", "verify the cluster start, and remove the shutdown record of "+stoppedAt, r.verifyAndCloseRecord, stoppedAt)
	return slices.Concat(r.cephSteps(), r.haSteps(), r.guestSteps(), r.onbootSteps(), []module.Change{verify})
}

// newStep returns one change. facts are the values in its summary that the approval covers.
func (r clusterRestore) newStep(id, summary string, apply func(context.Context, module.Target) error, facts ...any) module.Change {
	return powerStep(r.site.From, id, summary, apply, facts...)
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
		changes = append(changes, r.newStep("ha", "start the HA services on "+strings.Join(stopped, ", "), startHA, stopped))
	}
	if dead := r.args.Dead; len(dead) > 0 && len(r.site.HA.Resources) > 0 {
		thaw := func(ctx context.Context, t module.Target) error {
			return runOn(ctx, t, r.site.From, "unfreeze HA resources", transport.Command{
				Script: thawScript, Argv: dead, Mutates: true, Timeout: time.Minute,
			})
		}
		changes = append(changes, r.newStep("dead", "let HA recover the guests of "+strings.Join(dead, ", "), thaw, dead))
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
		changes = append(changes, r.newStep(stageName(stage), "start "+guestList(stage), startStage, guestList(stage)))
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
	return []module.Change{r.newStep("onboot", summary, restoreAll, guestList(guests), guestList(unwanted))}
}

// onlyWarn makes a failure a warning, unless the run must end.
func onlyWarn(ctx context.Context, t module.Target, err error) error {
	if err == nil {
		return nil
	}
	if stop := module.GoOn(ctx, t, t.Host().Name); stop != nil {
		return stop
	}
	t.Warn(t.Host().Name, err.Error())
	return nil
}
