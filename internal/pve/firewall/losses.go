package firewall

import (
	"fmt"
	"strings"
	"sync"
)

// State is a cluster with the files of its firewall.
type State struct {
	Topology
	Cluster File
	// Nodes has a file for each host.
	Nodes map[string]File
}

// Loss is a flow that is not proved open.
type Loss struct {
	Flow    Flow
	Verdict Verdict
	// Old says that it was needed before, and closed in the same way.
	Old bool
}

func (l Loss) String() string {
	if l.Verdict.Certain {
		return fmt.Sprintf("%s: would be closed by %s", l.Flow, l.Verdict.By)
	}
	return fmt.Sprintf("%s: may be closed by %s (pxrun cannot determine the result)", l.Flow, l.Verdict.By)
}

// Losses lists the flows that are not open after a change of the rules or of the cluster. A spare flow counts only if
// a rule closes it.
func Losses(before, after State) (losses []Loss) {
	if !after.Cluster.Enabled() {
		return nil
	}
	was, is := before.filters(), after.filters()
	running := map[string]*Filter{} // pve-firewall looks for the node's network only when it starts
	for name, f := range is {
		if old := was[name]; old != nil && old.local != f.local {
			running[name] = (&Filter{host: f.host, cluster: f.cluster, own: f.own, local: old.local}).compile(after.Hosts)
		}
	}
	needed := sync.OnceValue(before.needed)
	for _, flow := range after.Flows() {
		v := is[flow.Node].Decide(flow.Packet)
		if stale := running[flow.Node]; v.Open && stale != nil {
			v = stale.Decide(flow.Packet)
			v.By += fmt.Sprintf(", since pve-firewall treats %s as the local network until it restarts", stale.local)
		}
		if v.Open || flow.guessed && !v.Certain || flow.Spare != "" && (!v.Certain || strings.HasPrefix(v.By, "policy_")) {
			continue
		}
		loss := Loss{Flow: flow, Verdict: v}
		old, same := needed()[flow]
		if !same {
			old = needed()[flow.purpose()]
		}
		if old.Name != "" {
			then := was[old.Node].Decide(old.Packet)
			loss.Old = !then.Open && then.By == v.By && (then.Certain || same && !v.Certain)
		}
		losses = append(losses, loss)
	}
	return losses
}

// needed has each flow under itself and under its purpose.
func (s State) needed() map[Flow]Flow {
	all := map[Flow]Flow{}
	for _, flow := range s.Flows() {
		all[flow], all[flow.purpose()] = flow, flow
	}
	return all
}

func (s State) filters() map[string]*Filter {
	filters := map[string]*Filter{}
	for _, h := range s.withFabrics() {
		filters[h.Name] = NewFilter(s.Cluster, s.Nodes[h.Name], h, s.Hosts)
	}
	return filters
}

// purpose is the flow without what a change of the network may change.
func (f Flow) purpose() Flow {
	return Flow{
		Name: f.Name, Node: f.Node, With: f.With, Spare: f.Spare, guessed: f.guessed,
		Packet: Packet{Direction: f.Direction, Ports: f.Ports},
	}
}
