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
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// The module power_on is the first half of the runbook cluster_start. It cancels any power-off that cluster_stop has
// scheduled, wakes the nodes that are off, and waits for quorum. The module power_restore then starts the guests.

//go:embed power_on.md
var powerOnDoc string

type powerOnArgs struct {
	Within time.Duration `hcl:"within,optional" default:"15m" min:"10s" doc:"How long to wait for all nodes. After that, pxrun continues if the cluster has quorum."`
	Dead   []string      `hcl:"dead,optional" doc:"Nodes that stay off."`
}

// Traits implements traits.Declarer.
func (powerOnArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 18, Effects: forecast.PowersOn}
}

const (
	startGate        = "start the cluster"
	powerReadTimeout = 15 * time.Second
)

func powerOn() module.Module {
	return module.Define(module.Spec{
		Name: "power_on", Summary: "Wake the nodes of a stopped cluster, and wait for them and for quorum", Doc: powerOnDoc,
		Scope: module.PerCluster, Purpose: module.Procedure, Wakes: true,
	}, module.Funcs[powerOnArgs, struct{}]{Plan: planPowerOn})
}

// nodesExceptDead returns the cluster's nodes without those in the argument "dead".
func nodesExceptDead(t module.Target, dead []string) ([]string, error) {
	nodes, err := wholeCluster(t, startGate)
	for _, node := range dead {
		if err == nil && !slices.Contains(nodes, node) {
			err = fmt.Errorf("dead: %q is not a node of the cluster. The nodes are %s", node, strings.Join(nodes, ", "))
		}
	}
	return lists.Without(nodes, dead...), err
}

func planPowerOn(ctx context.Context, t module.Target, args powerOnArgs) ([]module.Change, error) {
	nodes, err := nodesExceptDead(t, args.Dead)
	if err != nil {
		return nil, err
	}
	cluster := readPowerView(ctx, t, nodes, powerReadTimeout)
	scheduled := cluster.nodesWhere(func(n powerNode) bool { return n.offScheduled })
	allOnline := len(cluster.unreachableNodes) == 0 && cluster.allJoined()
	hasShutdownRecord := cluster.record.Since() != "" // without one, cluster_stop is not the reason why a node is off
	if len(scheduled) == 0 && cluster.quorate() && (allOnline || !hasShutdownRecord) {
		return nil, nil
	}
	summary := "wait for all nodes and for quorum"
	if len(cluster.unreachableNodes) > 0 {
		summary = fmt.Sprintf("wake %s or wait for a manual power-on; wait for quorum", strings.Join(cluster.unreachableNodes, ", "))
	}
	if len(scheduled) > 0 {
		summary = fmt.Sprintf("cancel the scheduled power-off of %s; %s", strings.Join(scheduled, ", "), summary)
	}
	apply := func(ctx context.Context, t module.Target) error {
		withdraw := transport.Command{Argv: []string{"rm", "-rf", power.ScheduleDir}, Mutates: true, Timeout: time.Minute}
		if err := runOnEach(ctx, t, scheduled, "cancel the scheduled power-off", withdraw); err != nil {
			return err
		}
		return awaitNodes(ctx, t, nodes, args.Within)
	}
	host := slices.Concat(cluster.up, t.Cluster().Nodes)[0] // a reachable node, if there is one
	change := powerStep(host, "on", summary, apply)
	return []module.Change{change}, nil
}

// allJoined reports whether the nodes that answer are in the quorum. After a boot, sshd answers before corosync has joined.
func (v *powerView) allJoined() bool {
	return v.quorate() && !slices.ContainsFunc(v.up, func(node string) bool { return !v.site.Online(node) })
}

// wakeScript wakes those of the nodes that have a MAC address in their options.
const wakeScript = `for n in "$@"; do
	if grep -qs '^wakeonlan:' "/etc/pve/nodes/$n/config"; then pvenode wakeonlan "$n" || failed=1; fi
done
[ -z "$failed" ]`

// awaitNodes waits until all nodes have joined the cluster, and meanwhile lets a reachable node wake the others. After
// the timeout, quorum is enough.
func awaitNodes(ctx context.Context, t module.Target, nodes []string, within time.Duration) error {
	warned := false
	err := t.WaitFor(ctx, module.Condition{Name: "all nodes are on and have quorum", Timeout: within, Every: 10 * time.Second, Check: func(ctx context.Context) error {
		v := readPowerView(ctx, t, nodes, powerReadTimeout)
		if len(v.up) > 0 && len(v.unreachableNodes) > 0 {
			wake := transport.Command{Script: wakeScript, Argv: v.unreachableNodes, Mutates: true, Timeout: time.Minute}
			if err := runOn(ctx, t, v.up[0], "wake-on-LAN", wake); err != nil && !warned && ctx.Err() == nil {
				warned = true
				t.Warn(v.up[0], err.Error())
			}
		}
		if len(v.unreachableNodes) > 0 {
			return fmt.Errorf("cannot reach %s: power on any node that is off", strings.Join(v.unreachableNodes, ", "))
		}
		if !v.allJoined() {
			return errors.New("not all nodes have joined the cluster")
		}
		return nil
	}})
	if err == nil || ctx.Err() != nil {
		return err
	}
	if afterTimeout := readPowerView(ctx, t, nodes, powerReadTimeout); !afterTimeout.quorate() {
		return err
	}
	t.Warn(nodes[0], "continuing with the nodes that have quorum: "+err.Error())
	return nil
}
