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
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
)

// The module power_restore is the second half of the runbook cluster_start. It works through the shutdown record that
// power_off has left on the nodes. Each entry of that record names something to restore: a guest that ran (power.Ran),
// a guest whose onboot or HA state was changed (power.Onboot, power.HAState), stopped HA services (power.HAOff), or
// Ceph's noout flag (power.Flag). Entries that could not be restored stay open for the next run.
//
// This file checks that the cluster is ready, and decides which guests start. power_restore_steps.go has the changes.

//go:embed power_restore.md
var powerRestoreDoc string

type powerRestoreArgs struct {
	CephWithin  time.Duration `hcl:"ceph_within,optional" default:"15m" doc:"How long to wait until all Ceph data is available. If the value is 0s, pxrun does not wait."`
	StartWithin time.Duration `hcl:"start_within,optional" default:"5m" min:"10s" doc:"How long guests with the same startup order may take to start."`
	Dead        []string      `hcl:"dead,optional" doc:"Nodes that stay powered off. List a node only after you have checked that it is off. HA may then recover its guests on other nodes."`
	Skip        []int         `hcl:"skip,optional" doc:"IDs of guests to leave stopped although they were running before the cluster stopped."`
}

// Traits implements traits.Declarer.
func (powerRestoreArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 19}
}

func powerRestore() module.Module {
	return module.Define(module.Spec{
		Name: "power_restore", Summary: "Start the guests that ran before power_off, and revert its settings", Doc: powerRestoreDoc,
		Scope: module.PerCluster, Purpose: module.Procedure, ExplicitFacts: true,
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
	if missed := without(r.expectedNodes, stoppedNodes); len(missed) > 0 && len(stoppedNodes) > 0 {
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
