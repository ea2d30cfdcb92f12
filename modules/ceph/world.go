package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/precheck"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

var errNoCluster = errors.New(`the runbook has no cluster: add "cluster = cluster.<name>" to it`)

// world is what the modules of this family decide on: the nodes, their part in Ceph, and the Ceph cluster as its monitors
// see it. What earlier tasks, or earlier steps of the same plan, are going to make is in will.
type world struct {
	earlier forecast.Earlier
	name    string // of the Proxmox cluster
	nodes   []string
	states  map[string]pve.NodeState
	local   map[string]*ceph.Node
	*ceph.Cluster
	members []pve.NodeState
	// coming is why the plan is a forecast: earlier tasks of it are going to make what it rests on.
	coming string
	will   future
	// uses reads who needs the disks of a node. It is asked only about disks that are to be taken.
	uses map[string]func() (*inuse.Host, error)

	// limit reads how many placement groups an OSD may hold. It is asked only when a pool is made or grows.
	limit func() (int, error)

	// supplies are read for the nodes on which the task may install Ceph.
	supplies map[string]ceph.Supply

	// promised are the bytes that the task's databases and logs take of a device.
	promised map[*ceph.Disk]int64

	// stretch is nil unless Ceph is in stretch mode, or the task asks for it. rooms then has the locations of the nodes.
	stretch *ceph.Stretch
	rooms   map[string]string
	// tiebreaker is the node that the task declares, and thirdRoom its declared location.
	tiebreaker, thirdRoom string

	writes   []precheck.Write
	warnings []warning
	findings []finding.Finding
	refusals module.Refusals
	errs     []error
	ledger   *module.SetbackLog
}

type warning struct{ host, text string }

// probes lists the reads that look makes.
func probes(t module.Target) []module.Probe {
	if t.Cluster() == nil {
		return nil
	}
	var list []module.Probe
	for i, name := range t.Cluster().Nodes {
		list = append(list, module.Probe{Host: name, Command: pve.ProbeNode(pve.Options{})}, module.Probe{Host: name, Command: ceph.ProbeNode()})
		if i == 0 {
			list = append(list, module.Probe{Host: name, Command: ceph.ProbeCluster()})
		}
	}
	return list
}

// look reads the world: every node in one round trip, and the state of the Ceph cluster from one. Nodes that do not answer
// are told about; whoever needs one of them asks by need.
func look(ctx context.Context, t module.Target) (*world, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	w := &world{
		name: t.Cluster().Name, nodes: t.Cluster().Nodes, states: map[string]pve.NodeState{}, local: map[string]*ceph.Node{},
		Cluster: &ceph.Cluster{}, earlier: forecast.Of(t), will: planned(forecast.Of(t)),
		uses: map[string]func() (*inuse.Host, error){}, promised: map[*ceph.Disk]int64{},
	}
	w.ledger = t.Memory().SetbackLog()
	w.limit = sync.OnceValues(func() (int, error) { return w.readLimit(ctx, t) })
	states := members.ForeseeNetwork(t, pve.ReadCluster(ctx, w.nodes, pve.Options{}, t.Conn))
	for _, s := range states {
		w.states[s.Host] = s
	}
	for _, n := range ceph.ReadNodes(ctx, w.nodes, t.Conn) {
		w.local[n.Host] = n
		w.uses[n.Host] = sync.OnceValues(func() (*inuse.Host, error) { return inuse.ReadDisks(ctx, t, n.Host) })
	}
	w.members = pve.MembersOf(members.ForeseeRemovals(t, states), w.name)
	if pve.Standalone(states) {
		w.members = states
	}
	if err := w.readCluster(ctx, t); err != nil {
		return nil, err
	}
	if w.Answers && w.Map.Stretch {
		if err := w.readStretch(ctx, t, w.Map.StretchKind); err != nil {
			return nil, err
		}
	}
	if first, found := forecast.Of(t).Find(func(c forecast.Change) bool { return c.Does(groundwork) }); found {
		w.coming = "planned again after this earlier change: " + first.String()
	}
	return w, nil
}

// readCluster asks the first node, and where that one cannot say, nodes that have a monitor.
func (w *world) readCluster(ctx context.Context, t module.Target) error {
	asked := 0
	var failed []error
	for i, host := range w.nodes {
		n := w.local[host]
		if n.Err != nil || i > 0 && (w.Answers || !w.worthAsking(host)) || asked == 3 {
			continue
		}
		asked++
		c, err := members.Read(ctx, t, host, ceph.ReadCluster)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		// What a node without a monitor says is kept until another one knows more.
		if c.Answers || c.Conf != nil || w.From == "" {
			w.Cluster = c
		}
	}
	if w.From == "" && len(failed) > 0 {
		return errors.Join(failed...)
	}
	if w.From == "" {
		var errs []error
		for _, host := range w.nodes {
			errs = append(errs, w.local[host].Err)
		}
		return errors.Join(errs...)
	}
	return nil
}

// worthAsking reports whether a node can know more than those asked before.
func (w *world) worthAsking(host string) bool {
	if w.From == "" {
		return true
	}
	if w.Conf == nil {
		return w.isMember(host) && !w.isMember(w.From)
	}
	for _, d := range w.local[host].Daemons {
		if d.Kind == "mon" && d.Unit.Running() {
			return true
		}
	}
	return false
}

func (w *world) isMember(host string) bool {
	return slices.ContainsFunc(w.members, func(m pve.NodeState) bool { return m.Host == host })
}

// groundwork are the effects that the plans of this family rest on.
const groundwork = forecast.Joins | forecast.Leaves | forecast.Sources | forecast.Installs | forecast.Rewires | forecast.Ceph

func (w *world) refuse(host, gate, saw, want, look, fix string) *module.Listed {
	return w.refusals.Add(&module.Refusal{Host: host, Gate: gate, Saw: saw, Want: want, Look: look, Fix: fix})
}

func (w *world) warn(host, format string, args ...any) {
	w.warnings = append(w.warnings, warning{host, fmt.Sprintf(format, args...)})
}

// find notes a finding.
func (w *world) find(host, subject string, state finding.State, format string, args ...any) {
	w.findings = append(w.findings, finding.Finding{Subject: subject, Host: host, State: state, Text: fmt.Sprintf(format, args...)})
}

// need reports whether a node can be worked with; else the plan fails and says why.
func (w *world) need(host, gate string) bool {
	n, known := w.local[host]
	switch {
	case !known:
		w.errs = append(w.errs, fmt.Errorf("%s is not a node of cluster %q in the inventory", host, w.name))
	case n.Err != nil:
		w.fail(n.Err)
	case w.states[host].Err != nil:
		w.fail(w.states[host].Err)
	case !w.isMember(host) && !w.will.members[host] && w.states[host].Unread["conf"] != "":
		w.refuse(host, gate, fmt.Sprintf("cannot read /etc/pve/corosync.conf on the node: %s", w.states[host].Unread["conf"]), "a member of the cluster",
			"timeout 5 cat /etc/pve/corosync.conf", "find out why the node does not respond, then try again")
	case !w.isMember(host) && !w.will.members[host]:
		w.refuse(host, gate, fmt.Sprintf("the node is not a member of cluster %q", w.name), "a member of the cluster",
			"pvecm status", "add the node to the cluster first, with the modules cluster_create and node_join")
	default:
		return true
	}
	return false
}

func (w *world) fail(err error) {
	if !slices.ContainsFunc(w.errs, func(e error) bool { return e.Error() == err.Error() }) {
		w.errs = append(w.errs, err)
	}
}

// writable refuses when the node's /etc/pve cannot be written: every change of Ceph's configuration would fail there. While
// earlier tasks are going to form the cluster there is nothing to be said yet: a node whose join was cut off has no quorum.
func (w *world) writable(host, gate string) bool {
	if len(w.will.members) > 0 || w.states[host].Writable {
		return true
	}
	w.refuse(host, gate, "/etc/pve cannot be written: the cluster is not quorate on this node", "quorum", "pvecm status", "bring the offline nodes back online")
	return false
}

// answers refuses when there are monitors and they cannot be asked. What cannot be read counts as a closed gate.
func (w *world) answers(gate string) bool {
	if w.Answers || !w.Conf.Inited() && w.will.inited || len(w.Conf.Daemons("mon")) == 0 && w.will.anyMon() {
		return true
	}
	if why, bad := w.Unread["conf"]; bad {
		w.refuse(w.From, gate, "/etc/pve/ceph.conf could not be read: "+why, "a node on which /etc/pve is readable", "timeout 5 cat /etc/pve/ceph.conf", "")
		return false
	}
	if !w.Conf.Inited() {
		w.refuse("", gate, "this cluster has no Ceph: /etc/pve/ceph.conf defines no cluster", "a Ceph cluster", "cat /etc/pve/ceph.conf", "put ceph_init before this task")
		return false
	}
	if len(w.Conf.Daemons("mon")) == 0 {
		w.refuse("", gate, "there is no monitor yet", "a monitor that responds", "cat /etc/pve/ceph.conf", "put ceph_mon before this task")
		return false
	}
	var stopped []string
	for _, host := range w.nodes {
		for _, d := range w.local[host].Daemons {
			if d.Kind == "mon" && !d.Unit.Running() {
				stopped = append(stopped, fmt.Sprintf("ceph-mon@%s on %s is not running", d.ID, host))
			}
		}
		if w.local[host].Err != nil {
			stopped = append(stopped, host+" cannot be reached")
		}
	}
	saw := w.Silence
	if len(stopped) > 0 {
		saw += "; " + strings.Join(stopped, ", ")
	}
	w.refuse(w.From, gate, saw, "a quorum of monitors that responds within 10 s", "timeout 15 ceph --connect-timeout 10 -s",
		"start the monitors (for example with a ceph_mon task), or bring their nodes back online")
	return false
}

// actor is the node on which commands for the whole cluster are run: the first with a monitor in the quorum.
func (w *world) actor() string {
	for _, host := range w.nodes {
		if id, ok := w.monOn(host); ok && w.Status.InQuorum(id) && w.states[host].Writable {
			return host
		}
	}
	for _, host := range w.nodes {
		if w.will.mons[host] {
			return host
		}
	}
	return w.nodes[0]
}

// actorBesides is actor, and not one node if that can be helped: what is done for a node that is going to be away must be
// undone from another one.
func (w *world) actorBesides(avoid string) string {
	for _, host := range w.nodes {
		if id, ok := w.monOn(host); ok && host != avoid && w.Status.InQuorum(id) && w.states[host].Writable {
			return host
		}
	}
	return w.actor()
}

// monOn is the id of the monitor whose folder is on a node. It is the node's name unless somebody chose another.
func (w *world) monOn(host string) (string, bool) {
	n := w.local[host]
	if _, ok := n.Daemon("mon", host); ok || n == nil {
		return host, ok
	}
	for _, d := range n.Daemons {
		if d.Kind == "mon" && (w.Conf.Has("mon", d.ID) || w.Status.InQuorum(d.ID)) {
			return d.ID, true
		}
	}
	return "", false
}

// installed reports whether Ceph is on a node, or will be when the plan gets there.
func (w *world) installed(host, gate string) bool {
	n := w.local[host]
	if n.Installed() || w.will.installed[host] {
		return true
	}
	if earlier := w.earlier.On(host); earlier.May(forecast.Opaque) || earlier.Awaits(forecast.Installs) {
		w.coming = cmp.Or(w.coming, "an earlier task may install Ceph")
		return true
	}
	saw := "Ceph is not installed"
	if n.Flag {
		saw = ceph.InstallFlag + " exists: an installation is running or was interrupted"
	}
	w.refuse(host, gate, saw, "a complete Ceph installation", "ls /usr/bin/ceph-mon "+ceph.InstallFlag, "put ceph_install before this task")
	return false
}

// linked refuses when /etc/ceph/ceph.conf is not the cluster's.
func (w *world) linked(host, gate string) bool {
	switch link := w.local[host].Link; link {
	case "", "/etc/pve/ceph.conf":
		return true
	case "file":
		w.refuse(host, gate, "/etc/ceph/ceph.conf is a regular file", "a link to /etc/pve/ceph.conf, or no such file",
			"ls -l /etc/ceph/ceph.conf", "if this node does not use the file for another Ceph cluster, move the file away")
	default:
		w.refuse(host, gate, "/etc/ceph/ceph.conf points to "+link, "a link to /etc/pve/ceph.conf", "ls -l /etc/ceph/ceph.conf", "")
	}
	return false
}

// addressIn lists the node's addresses in a network.
func (w *world) addressIn(host string, network netip.Prefix) []netip.Addr {
	var out []netip.Addr
	for _, i := range w.states[host].Interfaces {
		for _, p := range i.Addrs {
			if network.Contains(p.Addr()) {
				out = append(out, p.Addr())
			}
		}
	}
	return out
}

// done hands over the plan: warnings first, then what keeps it from being made.
func (w *world) done(t module.Target, changes []module.Change) ([]module.Change, error) {
	for _, x := range w.warnings {
		t.Warn(x.host, x.text)
	}
	for _, f := range w.findings {
		t.Output().Found(f)
	}
	if len(w.errs) > 0 {
		return nil, errors.Join(w.errs...)
	}
	if len(w.refusals) > 0 {
		return nil, w.refusals
	}
	for _, write := range w.writes {
		precheck.Ask(t, write)
	}
	for i := range changes {
		attachEdit(&changes[i])
	}
	resilience.Review(t, changes)
	if w.coming != "" {
		for i := range changes {
			changes[i].Predicted = w.coming
		}
	}
	return changes, nil
}

// hostsOf are the hosts of the task that are nodes of the cluster, in the inventory's order.
func hostsOf(t module.Target) []string {
	var names []string
	for _, name := range t.Cluster().Nodes {
		if slices.ContainsFunc(t.Hosts(), func(h inventory.Host) bool { return h.Name == name }) {
			names = append(names, name)
		}
	}
	return names
}

// inRun are those of the nodes that are in this run; all of the task's if none are named.
func inRun(t module.Target, refs inventory.Refs) []string {
	hosts := hostsOf(t)
	if len(refs) == 0 {
		return hosts
	}
	var names []string
	for _, name := range refs {
		foreign := !slices.Contains(t.Cluster().Nodes, name)
		if (foreign || slices.Contains(hosts, name)) && !slices.Contains(names, name) {
			names = append(names, name) // one that is no node is refused where it is needed
		}
	}
	return names
}
