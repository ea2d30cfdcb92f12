package firewall

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
)

// affected are the members whose rules the task changes, the actor first.
func (w *world) affected() []string {
	if w.at.scope == fw.Node {
		return []string{w.at.name}
	}
	return append([]string{w.actor}, slices.DeleteFunc(slices.Clone(w.view.Nodes), func(n string) bool { return n == w.actor })...)
}

// with is the files after the change.
func (w *world) with(want fw.File) texts {
	after := maps.Clone(w.texts)
	after[w.at.path()] = want.String()
	return after
}

// onNftables lists the affected nodes that filter with nftables before or after the change.
func (w *world) onNftables(want fw.File) []string {
	after := w.with(want)
	return slices.DeleteFunc(w.affected(), func(node string) bool {
		return !slices.ContainsFunc([]texts{w.texts, after}, func(ts texts) bool {
			return ts.file(clusterPlace).Enabled() && ts.file(place{fw.Node, node}).Option("nftables") == "1"
		})
	})
}

// prove refuses a change that cannot be guarded on each node, or that closes a flow.
func (w *world) prove(want fw.File, selected func(host string) bool, warn func(host, text string)) error {
	refusals := w.unguarded(selected)
	if nodes := w.onNftables(want); len(nodes) > 0 {
		refusals.Add(&module.Refusal{
			Gate: w.gate, Saw: "the option nftables is set on " + strings.Join(nodes, ", "), Look: "grep nftables /etc/pve/nodes/*/host.fw",
			Want: "the iptables back end: pxrun cannot prove or revert the rules of the nftables back end",
			Fix:  "make this change in the web interface and then write it into the task, or turn nftables off there",
		})
	}
	if len(refusals) == 0 {
		refusals = w.closed(want, warn)
	}
	if len(refusals) > 0 {
		return refusals
	}
	return nil
}

func (w *world) unguarded(selected func(host string) bool) (refusals module.Refusals) {
	for _, member := range w.view.Nodes {
		r := &module.Refusal{Host: member, Gate: w.gate, Want: "every node within reach, to prove the new rules and to revert them"}
		i := slices.IndexFunc(w.nodes, func(n node) bool { return n.Name == member })
		switch affected := slices.Contains(w.affected(), member); {
		case i < 0:
			r.Host, r.Saw, r.Look, r.Fix = "", "the member "+member+" is not in the inventory", "pvecm nodes", "add it to the cluster block"
		case w.nodes[i].err != nil:
			r.Saw, r.Look, r.Fix = w.nodes[i].err.Error(), "pvecm status", "bring the node back, or remove it from the cluster"
		case affected && !selected(member):
			r.Saw, r.Fix = member+" is left out by --limit, and would load the rules too", "add it to --limit"
		case affected && w.nodes[i].stopped:
			r.Saw, r.Want, r.Look = "pve-firewall does not run", "a running daemon, which loads the rules", "pve-firewall status"
			r.Fix = "run pve-firewall start; if the present rules lock you out, first set enable: 0 in " + clusterPlace.path()
		default:
			continue
		}
		refusals.Add(r)
	}
	return refusals
}

func (w *world) filters(ts texts) map[string]*fw.Filter {
	filters, cluster := map[string]*fw.Filter{}, ts.file(clusterPlace)
	for _, h := range w.topology.Hosts {
		filters[h.Name] = fw.NewFilter(cluster, ts.file(place{fw.Node, h.Name}), h, w.topology.Hosts)
	}
	return filters
}

// closed has one refusal for each kind of flow that the change closes. What is allowed, or closed already, gets a warning.
func (w *world) closed(want fw.File, warn func(host, text string)) (refusals module.Refusals) {
	topology := w.topology
	topology.Hosts = nil
	for _, n := range w.nodes {
		if n.err == nil {
			topology.Hosts = append(topology.Hosts, n.Host)
		}
	}
	before, after := w.filters(w.texts), w.filters(w.with(want))
	closes, stays := map[string][]string{}, map[string][]string{}
	for _, flow := range topology.Flows() {
		if w.at.scope == fw.Node && flow.Node != w.at.name {
			continue
		}
		v := after[flow.Node].Decide(flow.Packet)
		if v.Open {
			continue
		}
		text := fmt.Sprintf("%s: closed by %s", flow, v.By)
		if !v.Certain {
			text = fmt.Sprintf("%s: cannot be decided, and may be closed by %s", flow, v.By)
		}
		list := closes
		switch old := before[flow.Node].Decide(flow.Packet); {
		case slices.Contains(w.AllowClosed, flow.Name):
			list, text = stays, "allowed by allow_closed: "+text
		case flow.Name != fw.ControllerSSH && !old.Open && old.Certain && old.By == v.By:
			list, text = stays, "as before this change: "+text
		}
		list[flow.Name] = append(list[flow.Name], text)
	}
	for _, flow := range fw.FlowNames {
		if len(stays[flow]) > 0 {
			warn(w.actor, first(stays[flow]))
		}
		if len(closes[flow]) > 0 {
			refusals.Add(&module.Refusal{
				Gate: w.gate, Saw: first(closes[flow]), Want: flow + " stays open", Fix: w.remedy(flow),
				Override: fmt.Sprintf(`allow_closed = ["%s"]`, strings.Join(append(slices.Clone(w.AllowClosed), flow), `", "`)),
			})
		}
	}
	return refusals
}

func first(flows []string) string {
	if len(flows) == 1 {
		return flows[0]
	}
	return fmt.Sprintf("%s (and %d more)", flows[0], len(flows)-1)
}

func (w *world) remedy(flow string) string {
	switch {
	case flow == fw.ControllerSSH || flow == fw.ControllerWeb:
		return `put the controller's address into the cluster's ip_set "management", and drop it in no rule`
	case w.at == clusterPlace && !w.AllowCluster:
		return "set allow_cluster = true, or add a rule that accepts it"
	}
	return "accept it in an earlier rule: a node's rules come before those of the cluster"
}
