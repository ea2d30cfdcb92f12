// Package members finds out on which node a module that acts for a whole cluster reads and runs its commands, and which nodes
// the cluster has or is about to have.
package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// ErrNoCluster says that the runbook names no cluster.
var ErrNoCluster = errors.New(`the runbook has no cluster: add "cluster = cluster.<name>" to it`)

// View is a cluster as it is, and as earlier tasks of the plan are going to make it.
type View struct {
	Cluster string
	// Nodes are the names of its nodes, those that an earlier task is going to add included. States are what the nodes of the
	// inventory said.
	Nodes  []string
	States []pve.NodeState
	// Actors are the hosts on which commands may be run, the best first: quorate members, or the one standalone node that
	// there is or that a cluster is going to be made on.
	Actors []string
	// Coming is why parts of this are a forecast; "" if nothing is.
	Coming string
}

// Probes lists the reads that Look makes.
func Probes(t module.Target) []module.Probe {
	if t.Cluster() == nil {
		return nil
	}
	var list []module.Probe
	for _, name := range t.Cluster().Nodes {
		list = append(list, module.Probe{Host: name, Command: pve.ProbeNode(pve.Options{})})
	}
	return list
}

// Look reads the nodes. Without a node that may be acted on it is a refusal that names the gate.
func Look(ctx context.Context, t module.Target, gate string) (*View, error) {
	if t.Cluster() == nil {
		return nil, ErrNoCluster
	}
	v := &View{Cluster: t.Cluster().Name, States: pve.ReadCluster(ctx, t.Cluster().Nodes, pve.Options{}, t.Conn)}
	var failed []error
	for _, s := range v.States {
		if s.Err != nil {
			failed = append(failed, s.Err)
		}
	}
	members := pve.MembersOf(v.States, v.Cluster)
	planned := forecast.Members(t)
	switch {
	case len(failed) == len(v.States):
		return nil, errors.Join(failed...)
	case len(members) > 0:
		v.Nodes = pve.NewestConf(members).Names()
		v.Actors = writable(members)
	case len(planned) > 0:
		if refusals := RefuseOtherName(t, gate, v.Cluster); refusals != nil {
			return nil, refusals
		}
		v.Actors = planned[:1]
	case len(t.Cluster().Nodes) == 1 && v.States[0].Conf == nil:
		v.Nodes, v.Actors = t.Cluster().Nodes, writable(v.States) // a node for itself is all there is
	default:
		return nil, module.Refusals{{
			Gate: gate, Saw: fmt.Sprintf("no node is a member of a cluster named %q", v.Cluster), Want: "a cluster", Look: "pvecm status",
			Fix: "create the cluster first, with the modules cluster_create and node_join",
		}}
	}
	for _, name := range planned {
		if !slices.Contains(v.Nodes, name) {
			v.Nodes = append(v.Nodes, name)
			v.Coming = name + " becomes a member in an earlier task"
		}
	}
	if len(members) == 0 && len(planned) > 0 {
		v.Coming = "the cluster is created by an earlier task"
	}
	if len(v.Actors) == 0 && len(planned) > 0 { // the making of the cluster was cut off, and an earlier task finishes it
		v.Actors = planned[:1]
		if v.Coming == "" {
			v.Coming = "an earlier task finishes creating the cluster"
		}
	}
	allowed := slices.DeleteFunc(slices.Clone(v.Actors), func(name string) bool { return !t.Selected(name) })
	if len(allowed) == 0 && len(v.Actors) > 0 {
		return nil, LeftOut(gate, v.Actors)
	}
	v.Actors = allowed
	if len(v.Actors) == 0 {
		return nil, module.Refusals{{
			Gate: gate, Saw: errors.Join(append(failed, errors.New("no reachable member is quorate"))...).Error(), Want: "a quorate member",
			Look: "pvecm status", Fix: "bring the offline nodes back online",
		}}
	}
	return v, nil
}

// Recent is Look for the many small tasks of a site: they share one look while only settings change. The view must not
// be modified.
func Recent(ctx context.Context, t module.Target, gate string) (*View, error) {
	if t.Cluster() == nil {
		return nil, ErrNoCluster
	}
	key := fmt.Sprint("members ", t.Cluster().Name, forecast.Members(t))
	return module.Remember(t, key, module.AcrossSettings, func() (*View, error) { return Look(ctx, t, gate) })
}

// LeftOut refuses what any of some nodes could do while --limit leaves all of them out.
func LeftOut(gate string, nodes []string) module.Refusals {
	return module.Refusals{{
		Gate: gate, Saw: "--limit excludes " + strings.Join(nodes, ", ") + ", and no node in the run is a quorate member", Want: "a quorate member that is included in the run",
		Look: "pvecm status", Fix: "add one of these nodes to --limit",
	}}
}

func writable(states []pve.NodeState) []string {
	return lists.Map(pve.WithQuorum(states), func(s pve.NodeState) string { return s.Host })
}

// Online reports whether a node is one of the cluster and can be reached.
func (v *View) Online(node string) bool {
	for _, s := range v.States {
		if s.Host == node {
			return s.Err == nil
		}
	}
	return false
}

// Actor is the best host for commands; of those that are wanted, if one is.
func (v *View) Actor(wanted []string) string {
	for _, name := range v.Actors {
		if slices.Contains(wanted, name) {
			return name
		}
	}
	return v.Actors[0]
}
