package ceph

import (
	"context"
	_ "embed"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

//go:embed ceph_mon.md
var monDoc string

// fewestMons is the number of monitors below which none is taken away.
const fewestMons = 3

type monArgs struct {
	Nodes     inventory.Refs        `hcl:"nodes,optional" doc:"The nodes (default: the task's hosts)." example:"cluster.lab.nodes"`
	Addresses map[string]netip.Addr `hcl:"addresses,optional" doc:"A map from node to monitor address, for nodes with several addresses in the public network." example:"{ pve1 = \"10.0.3.1\" }"`
	Ensure    string                `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the monitors should exist."`
}

// Traits implements traits.Declarer.
func (monArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      3,
		Effects:   forecast.Ceph,
		DependsOn: setup(),
		Part:      traits.BeforeRestore,
	}
}

func cephMon() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_mon", Summary: "Create Ceph monitors, one after the other", Doc: monDoc, Scope: module.PerCluster,
	}, onWorld(func(ctx context.Context, t module.Target, w *world, args monArgs) ([]module.Change, error) {
		hosts := inRun(t, args.Nodes)
		claimDaemons(t, "mon", args.Ensure, hosts...)
		if args.Ensure == "absent" {
			changes := w.withoutMonitors(args.Nodes, hosts)
			for _, c := range changes {
				w.guardMonitor(t, c.Host)
			}
			return w.done(t, changes)
		}
		return w.doneIfOpen(ctx, t, w.monitors(hosts, args.Addresses, nil), nil)
	}))
}

// monitors plans those that are missing, and starts those that do not run. Creating one holds the lock of ceph.conf, so
// they are strictly one after the other.
func (w *world) monitors(hosts []string, addresses map[string]netip.Addr, n *networks) []module.Change {
	changes := w.startMonitors(hosts)
	if len(changes) > 0 && !w.Answers {
		return changes // they may be what is missing for an answer; the rest is planned when there is one
	}
	if !w.ready("create monitors") {
		return nil
	}
	w.reportOrphans()
	for _, host := range hosts {
		w.compareMonitorAddress(host, addresses[host])
		if w.will.mons[host] || !w.lacksMonitor(host) {
			continue
		}
		if c, ok := w.monitor(host, addresses[host], n); ok {
			changes = append(changes, w.plan([]module.Change{w.replacingLost(w.overOSDs(c), "mon")})...)
		}
	}
	if advice := ceph.MonAdvice(w.countMons()); advice != "" && !w.single() {
		w.warn("", "%s", advice)
	}
	return changes
}

// ready is answers for monitors, the first of which is made before anybody can answer.
func (w *world) ready(gate string) bool {
	if w.Conf.Inited() && len(w.Conf.Daemons("mon")) == 0 && w.Unread["conf"] == "" {
		return true
	}
	return w.answers(gate)
}

// startMonitors starts monitors that are there and do not run.
func (w *world) startMonitors(hosts []string) []module.Change {
	var changes []module.Change
	for _, host := range hosts {
		n := w.local[host]
		if n == nil || n.Err != nil {
			continue // told by need
		}
		id, ok := w.monOn(host)
		if d, _ := n.Daemon("mon", id); ok && w.Conf.Has("mon", id) && !d.Unit.Running() {
			changes = append(changes, w.startChange(host, "mon", id))
		}
	}
	if n := len(changes); n > 0 {
		// Only the last one can be waited for: half of the monitors make no quorum.
		start, host := changes[n-1].Apply, changes[n-1].Host
		changes[n-1].Apply = func(ctx context.Context, t module.Target) error {
			if err := start(ctx, t); err != nil {
				return err
			}
			return t.WaitFor(ctx, module.Condition{Name: "the monitors respond", Timeout: daemonTimeout, Check: func(ctx context.Context) error {
				_, err := status(ctx, t, host)
				return err
			}})
		}
	}
	return changes
}

// lacksMonitor reports whether a monitor must be made on a node. States in between are refused: they hold data, or stand
// for it.
func (w *world) lacksMonitor(host string) bool {
	gate := "create a monitor on " + host
	if !w.need(host, gate) {
		return false
	}
	id, here := w.monOn(host)
	if !here {
		id = host
	}
	_, folder := w.local[host].Daemon("mon", id)
	listed, member := w.Conf.Has("mon", id), w.Status.InQuorum(id)
	dir := "/var/lib/ceph/mon/ceph-" + id
	switch {
	case listed && folder:
		if id != host {
			w.warn(host, "the node's monitor is named %s", id)
		}
		if w.isStretched() && id == host && w.stretch.Locations[id] == "" {
			return true // its creation was interrupted before it got its location
		}
		d, _ := w.local[host].Daemon("mon", id)
		if w.Answers && !member && d.Unit.Running() {
			w.find(host, "monitor "+id, finding.Failing,
				"monitor %s is running but is not in the quorum (check: journalctl -u ceph-mon@%s -n 50)", id, id)
		}
	case listed && w.hasLost(host, "mon"):
		return true
	case listed:
		w.refuse(host, gate, fmt.Sprintf("/etc/pve/ceph.conf lists a monitor %s, but the node has no %s", id, dir),
			"a data directory for each monitor in ceph.conf", "cat /etc/pve/ceph.conf; ls /var/lib/ceph/mon",
			fmt.Sprintf("if the monitor's disk was lost: ceph mon remove %s, delete [mon.%s] and its address from /etc/pve/ceph.conf, then apply again", id, id))
	case folder && member:
		w.refuse(host, gate, fmt.Sprintf("monitor %s is in the quorum, but /etc/pve/ceph.conf does not list it", id),
			"a monitor that is listed in ceph.conf", "ceph mon dump; cat /etc/pve/ceph.conf",
			fmt.Sprintf("add [mon.%s] with its public_addr to /etc/pve/ceph.conf", id))
	case folder:
		w.refuse(host, gate, dir+" exists, but /etc/pve/ceph.conf does not list a monitor "+id+": its creation or removal was interrupted",
			"no leftover monitor directory", "ls "+dir+"; ceph mon dump",
			fmt.Sprintf("if ceph mon dump does not list the monitor: systemctl disable --now ceph-mon@%s; mv %s /root/; then apply again", id, dir))
	default:
		return true
	}
	return false
}

func (w *world) monitor(host string, address netip.Addr, n *networks) (module.Change, bool) {
	gate := "create a monitor on " + host
	public := w.public(n)
	if !w.installed(host, gate) || !w.linked(host, gate) || !w.writable(host, gate) || !w.reaches(host, gate, "public network", public) {
		return module.Change{}, false
	}
	w.checkMonitorRoom(host)
	argv := []string{"pveceph", "mon", "create"}
	after := map[string]any{"monitor": host}
	if address.IsValid() {
		if !w.states[host].HasAddress(address) {
			w.refuse(host, gate, fmt.Sprintf("no interface has the address %s", address),
				"the monitor's address on the node", "ip addr", "correct the monitor's address in the task")
			return module.Change{}, false
		}
		if inside := w.choices(host, public); len(public) > 0 && !slices.Contains(inside, address.String()) {
			w.refuse(host, gate, fmt.Sprintf("%s is outside Ceph's public network", address), "an address in that network",
				"ip addr", "use "+strings.Join(inside, " or "))
			return module.Change{}, false
		}
		argv = append(argv, "--mon-address", address.String())
		after["address"] = address.String()
	} else if !w.hasOneAddressInEach(host, gate, public) {
		return module.Change{}, false
	}
	return module.Change{
		ID: host + "/" + kindMon, Host: host, Action: module.Create, Summary: "create a monitor on " + host, After: after,
		AboutHost: true,
		Intent:    makes{kind: kindMon},
		Apply:     func(ctx context.Context, t module.Target) error { return w.makeMonitor(ctx, t, host, argv) },
	}, true
}

// hasOneAddressInEach refuses unless pveceph can choose a monitor's addresses: it takes one from each public network.
func (w *world) hasOneAddressInEach(host, gate string, public []netip.Prefix) bool {
	for _, network := range public {
		own := w.choices(host, []netip.Prefix{network})
		if len(own) == 1 {
			continue
		}
		saw := "several addresses in the public network: " + strings.Join(own, ", ")
		if len(own) == 0 {
			saw = "no address in the public network " + network.String()
		}
		fix := fmt.Sprintf(`set addresses = { %s = "%s" } in a ceph_mon task, or mon_addresses in a ceph_init task`,
			host, w.choices(host, public)[0])
		w.refuse(host, gate, saw, "exactly one address for the monitor", "ip addr", fix)
		return false
	}
	return true
}

// choices are the node's addresses in some networks.
func (w *world) choices(host string, networks []netip.Prefix) []string {
	var out []string
	for _, p := range networks {
		for _, a := range w.addressIn(host, p) {
			out = lists.AppendNew(out, a.String())
		}
	}
	return out
}

// makeMonitor makes one and waits until it is in the quorum. Whether the command failed is of no interest when it is:
// another program may have made it at the same moment.
func (w *world) makeMonitor(ctx context.Context, t module.Target, host string, argv []string) error {
	failed := work(ctx, t, host, tool("ceph-mon-create", daemonTimeout, argv...))
	if err := w.admitMonitor(ctx, t, host); err != nil {
		return err
	}
	limit := daemonTimeout
	if failed != nil {
		limit = statusTimeout
	}
	err := t.WaitFor(ctx, module.Condition{Name: "monitor " + host + " is in the quorum", Timeout: limit, Check: func(ctx context.Context) error {
		s, err := status(ctx, t, host)
		if err == nil && !s.InQuorum(host) {
			err = fmt.Errorf("the quorum is %s (check: journalctl -u ceph-mon@%s -n 50)", strings.Join(s.QuorumNames, ", "), host)
		}
		return err
	}})
	if failed != nil && err != nil {
		return fmt.Errorf("%s: pveceph mon create: %s", host, said(failed))
	}
	return err
}

// monitorIDs lists the monitors that there will be, without those of removed nodes.
func (w *world) monitorIDs() []string {
	ids := slices.DeleteFunc(w.Conf.Daemons("mon"), w.isOrphanedMonitor)
	return lists.AppendNew(ids, slices.Sorted(maps.Keys(w.will.mons))...)
}

// countMons is how many monitors there will be.
func (w *world) countMons() int { return len(w.monitorIDs()) }

// withoutMonitors plans to take monitors away: one after the other, and never below three.
func (w *world) withoutMonitors(named inventory.Refs, hosts []string) []module.Change {
	const gate = "remove monitors"
	if len(named) == 0 {
		w.refuse("", gate, "no nodes are specified", "the nodes whose monitors should be removed", "", "set nodes = [...]")
		return nil
	}
	if !w.answers(gate) {
		return nil
	}
	var changes []module.Change
	left := w.monitorIDs()
	orphans := len(lists.Filter(w.Conf.Daemons("mon"), w.isOrphanedMonitor)) // Ceph's quorum still counts them
	for _, host := range hosts {
		id, ok := w.monOn(host)
		if !ok || !w.Conf.Has("mon", id) {
			continue
		}
		if !w.need(host, gate) || !w.writable(host, gate) {
			continue
		}
		w.gateStretchedMonitor(host, id, true)
		rest := slices.DeleteFunc(slices.Clone(left), func(m string) bool { return m == id })
		up := slices.DeleteFunc(slices.Clone(rest), func(m string) bool { return !w.Status.InQuorum(m) })
		switch {
		case len(rest) < fewestMons:
			w.refuse(host, gate, fmt.Sprintf("%d monitors would be left", len(rest)), fmt.Sprintf("at least %d", fewestMons),
				"ceph quorum_status", "create a monitor on another node first")
			continue
		case len(up) <= (len(rest)+orphans)/2:
			w.refuse(host, gate, fmt.Sprintf("%d monitors would remain, with only %d in the quorum", len(rest)+orphans, len(up)),
				"more than half", "ceph quorum_status", "start the other monitors first")
			continue
		}
		left = rest
		actor := host
		for _, other := range w.nodes {
			if m, ok := w.monOn(other); ok && other != host && slices.Contains(up, m) {
				actor = other
			}
		}
		changes = append(changes, module.Change{
			ID: host + "/" + kindMon, Host: host, Action: module.Delete, Risk: module.RiskDestructive, Summary: "remove monitor " + id,
			AboutHost: true,
			Intent:    resilience.Edit(func(l *resilience.Layout) { delete(l.Monitors, host) }),
			Before:    map[string]any{"monitor": id}, Apply: func(ctx context.Context, t module.Target) error { return removeMonitor(ctx, t, host, actor, id) },
		})
	}
	if advice := ceph.MonAdvice(len(left)); advice != "" && len(changes) > 0 {
		w.warn("", "%s", advice)
	}
	return changes
}

// removeMonitor looks once more, from another node, whether the quorum stays; an unknown name would pass that question too.
func removeMonitor(ctx context.Context, t module.Target, host, actor, id string) error {
	s, err := status(ctx, t, actor)
	if err != nil {
		return err
	}
	if s.MonMap.NumMons <= fewestMons {
		return &module.Refusal{Host: host, Gate: "remove monitor " + id, Saw: fmt.Sprintf("there are %d monitors", s.MonMap.NumMons),
			Want: fmt.Sprintf("at least %d remaining monitors", fewestMons), Look: "ceph mon dump"}
	}
	if s.InQuorum(id) {
		if err := ask(ctx, t, actor, "mon ok-to-stop", id); err != nil {
			return &module.Refusal{Host: host, Gate: "remove monitor " + id, Saw: said(err), Want: "a quorum without this monitor",
				Look: "ceph mon ok-to-stop " + id, Fix: "start the other monitors first"}
		}
	}
	failed := work(ctx, t, host, tool("ceph-mon-destroy", daemonTimeout, "pveceph", "mon", "destroy", id))
	err = await(ctx, t, "monitor "+id+" is removed", actor, daemonTimeout, func(c *ceph.Cluster) string {
		switch {
		case c.Conf.Has("mon", id):
			return "/etc/pve/ceph.conf still lists the monitor"
		case c.Status.InQuorum(id):
			return "the monitor is still in the quorum"
		}
		return ""
	})
	if failed != nil && err != nil {
		return fmt.Errorf("%s: pveceph mon destroy %s: %s", host, id, said(failed))
	}
	return err
}
