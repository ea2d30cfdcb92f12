package ceph

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// networks are what pveceph init writes down for good.
type networks struct {
	Network        netip.Prefix  `hcl:"network" doc:"Ceph's public network. It cannot be changed later." example:"\"10.0.3.0/24\""`
	ClusterNetwork *netip.Prefix `hcl:"cluster_network,optional" doc:"The replication network (default: the public one). It cannot be changed later."`
	Size           *int          `hcl:"size,optional" min:"1" max:"7" doc:"Replicas of new pools (default: 3, or 2 on a single node with two disks)."`
	MinSize        *int          `hcl:"min_size,optional" min:"1" max:"7" doc:"Replicas that new pools require for writes (default: 2)."`
}

func (n networks) validate() error {
	if n.Size != nil && n.MinSize != nil && *n.MinSize > *n.Size {
		return schema.At("min_size", fmt.Errorf("min_size %d is more than size %d", *n.MinSize, *n.Size))
	}
	return nil
}

// initialise plans pveceph init, which is run exactly once. On a cluster that is there it would overwrite the networks of
// running daemons (reference §8.2), so differences are refused and never applied.
func (w *world) initialise(n networks, mons []string) []module.Change {
	const gate = "create the Ceph cluster"
	if why, bad := w.Unread["conf"]; bad {
		w.refuse(w.From, gate, "/etc/pve/ceph.conf could not be read: "+why, "a node on which /etc/pve is readable", "timeout 5 cat /etc/pve/ceph.conf", "")
		return nil
	}
	if w.Conf.Inited() {
		w.sameNetworks(n)
		w.sameDefaults(n)
		return w.finishInit()
	}
	if w.will.inited || len(mons) == 0 {
		if len(mons) == 0 {
			w.refuse("", gate, "none of the monitor nodes is in this run", "a node on which to create the cluster", "", "run without --limit")
		}
		return nil
	}
	if !w.noRemains(gate) {
		return nil
	}
	host := mons[0]
	if !w.need(host, gate) || !w.installed(host, gate) || !w.linked(host, gate) || !w.writable(host, gate) {
		return nil
	}
	argv := []string{"pveceph", "init", "--network", n.Network.Masked().String()}
	after := map[string]any{"network": n.Network.Masked().String()}
	used := forecast.CephNetworks{n.Network.Masked().String()}
	if n.ClusterNetwork != nil {
		argv = append(argv, "--cluster-network", n.ClusterNetwork.Masked().String())
		after["cluster_network"] = n.ClusterNetwork.Masked().String()
		used = append(used, n.ClusterNetwork.Masked().String())
	}
	for _, o := range []struct {
		name  string
		value *int
	}{{"size", n.Size}, {"min_size", n.MinSize}} {
		if o.value != nil {
			argv = append(argv, "--"+o.name, strconv.Itoa(*o.value))
			after[o.name] = *o.value
		}
	}
	return w.plan([]module.Change{{
		ID: host + "/" + kindInit, Host: host, Action: module.Create, Summary: fmt.Sprintf("create the Ceph cluster on network %s", n.Network.Masked()), After: after,
		Intent: forecast.Several{makes{kind: kindInit}, used, copies{n.Size, n.MinSize}},
		Impact: module.Impact{On: "Ceph"},
		Apply:  func(ctx context.Context, t module.Target) error { return makeCluster(ctx, t, host, argv) },
	}})
}

// noRemains refuses while there are signs of a cluster that was made before: its ceph.conf was lost, and a new one would get
// another fsid, so that none of its monitors and OSDs would ever find together again. A node that cannot be read may have some.
func (w *world) noRemains(gate string) bool {
	var saw []string
	where := ""
	for _, host := range w.nodes {
		if _, member := pve.NewestConf(w.members).Node(host); !member && w.ledger.SkipsNode(host) {
			continue // a recovery goes on without it
		}
		n := w.local[host]
		why := ""
		if n.Err != nil {
			why = n.Err.Error()
		} else if text, bad := n.Unread["daemons"]; bad {
			why = text
		}
		if why != "" {
			w.refuse(host, gate, "/etc/pve/ceph.conf defines no Ceph cluster, and the node cannot be checked for leftovers of an earlier cluster: "+why,
				"all nodes reachable, and no leftover monitors or OSDs", "ls -d /var/lib/ceph/mon/* /var/lib/ceph/osd/*",
				"bring the node back online, or remove it from the inventory")
			return false
		}
		for _, name := range slices.Sorted(maps.Keys(n.Daemons)) {
			if d := n.Daemons[name]; d.Kind == "mon" || d.Kind == "osd" {
				saw = append(saw, fmt.Sprintf("/var/lib/ceph/%s/ceph-%s on %s", d.Kind, d.ID, host))
				if where == "" || d.Kind == "mon" && !strings.HasPrefix(where, "mon") {
					where = d.Kind + " " + d.ID + " " + host
				}
			}
		}
	}
	if w.Keyring {
		saw = append(saw, "/etc/pve/priv/ceph.client.admin.keyring")
	}
	if len(saw) == 0 {
		return true
	}
	const most = 6
	if more := len(saw) - most; more > 0 {
		saw = append(saw[:most:most], fmt.Sprintf("%d more", more))
	}
	look, restore := remainsHelp(where)
	w.refuse("", gate, "/etc/pve/ceph.conf defines no cluster, but an earlier cluster has left files: "+strings.Join(saw, ", "),
		"/etc/pve/ceph.conf of that cluster, or no leftover files", look,
		restore+". Only if you no longer need any data of the old cluster: move these folders and the key to another location on every node, then apply again")
	return false
}

// remainsHelp says how to look at what is left of a cluster, and how its ceph.conf is written again from it: a monitor's map
// has the cluster's id and the monitors' addresses, an OSD at least the id.
func remainsHelp(where string) (look, restore string) {
	const conf = "recreate /etc/pve/ceph.conf ([global] with fsid, mon_host, public_network and the auth_… lines, a section for each monitor)"
	kind, rest, _ := strings.Cut(where, " ")
	id, host, _ := strings.Cut(rest, " ")
	switch kind {
	case "mon":
		return fmt.Sprintf("ls /var/lib/ceph/mon /var/lib/ceph/osd; on %s, while its monitor is stopped: ceph-mon -i %s --extract-monmap /tmp/monmap && monmaptool --print /tmp/monmap", host, id),
			conf + " from the output of monmaptool, or restore it from a backup of /etc/pve"
	case "osd":
		return fmt.Sprintf("ls /var/lib/ceph/mon /var/lib/ceph/osd; on %s: cat /var/lib/ceph/osd/ceph-%s/ceph_fsid", host, id),
			conf + " with the fsid from the ceph_fsid file, or restore it from a backup of /etc/pve"
	}
	return "ls -l /etc/pve/priv/ceph.client.admin.keyring; ls /var/lib/ceph/mon /var/lib/ceph/osd", conf + " from a backup of /etc/pve"
}

// makeCluster runs pveceph init unless somebody else was faster.
func makeCluster(ctx context.Context, t module.Target, host string, argv []string) error {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return err
	}
	before, err := ceph.ReadCluster(ctx, host, conn)
	if err != nil {
		return err
	}
	if before.Conf.Inited() && len(argv) > 2 {
		return &module.Refusal{Host: host, Gate: "create the Ceph cluster", Saw: "a cluster " + before.Conf.FSID + " was created after the plan",
			Want: "no existing Ceph cluster", Look: "cat /etc/pve/ceph.conf", Fix: "plan again"}
	}
	if err := run(ctx, t, host, argv...); err != nil {
		return fmt.Errorf("%s: pveceph init: %s", host, said(err))
	}
	after, err := ceph.ReadCluster(ctx, host, conn)
	switch {
	case err != nil:
		return err
	case !after.Conf.Inited() || !after.Keyring:
		return fmt.Errorf("%s: pveceph init succeeded, but /etc/pve/ceph.conf or the administrator's key does not exist (check: ls /etc/pve/ceph.conf /etc/pve/priv/ceph.client.admin.keyring)", host)
	}
	return nil
}

// finishInit ends an init that was cut off before it had written the administrator's key. Without options it leaves the
// networks as they are.
func (w *world) finishInit() []module.Change {
	if w.Keyring {
		return nil
	}
	const gate = "finish creating the Ceph cluster"
	if mons := w.Conf.Daemons("mon"); len(mons) > 0 {
		w.refuse("", gate, "/etc/pve/priv/ceph.client.admin.keyring is missing, but monitors exist: "+strings.Join(mons, ", "), "the administrator's key",
			"ls -l /etc/pve/priv", "get the key from a monitor: ceph -n mon. -k /var/lib/ceph/mon/ceph-<id>/keyring auth get client.admin")
		return nil
	}
	host := w.From
	if !w.installed(host, gate) || !w.writable(host, gate) {
		return nil
	}
	return []module.Change{{
		ID: host + "/" + kindInit, Host: host, Action: module.Update, Summary: "finish creating the Ceph cluster: write the administrator's key",
		Before: map[string]any{"state": "/etc/pve/ceph.conf exists, but the key is missing: pveceph init was interrupted"},
		Prose:  []string{"state"},
		Apply: func(ctx context.Context, t module.Target) error {
			return makeCluster(ctx, t, host, []string{"pveceph", "init"})
		},
	}}
}

func (w *world) sameNetworks(n networks) {
	const look = "grep _network /etc/pve/ceph.conf"
	differ := func(what string, want netip.Prefix, have string) {
		if slices.Contains(ceph.Networks(have), want.Masked()) {
			return
		}
		if have == "" {
			have = "none"
		}
		w.refuse("", "create the Ceph cluster", fmt.Sprintf("Ceph's %s is %s, but the runbook specifies %s", what, have, want.Masked()),
			"the network that the cluster was created with", look,
			"correct the runbook: pxrun never changes the networks of a running cluster, because pveceph init would overwrite the settings while the daemons are running")
	}
	differ("public network", n.Network, w.Conf.PublicNetwork)
	if n.ClusterNetwork != nil {
		have := w.Conf.ClusterNetwork
		if have == "" {
			have = w.Conf.PublicNetwork
		}
		differ("cluster network", *n.ClusterNetwork, have)
	}
}

func (w *world) sameDefaults(n networks) {
	for _, d := range []struct {
		what string
		want *int
		have int
	}{{"size", n.Size, w.Conf.Size}, {"min_size", n.MinSize, w.Conf.MinSize}} {
		if d.want != nil && d.have != 0 && *d.want != d.have {
			w.find("", d.what+" of new pools", finding.Overruled,
				"%s of new pools is %d in /etc/pve/ceph.conf instead of %d. "+
					"pxrun does not change this default: edit osd_pool_default_%[1]s in that file. To change an existing pool, set %[1]s in its block", d.what, d.have, *d.want)
		}
	}
}

// public and cluster are the networks of the cluster, that which is going to be made included.
func (w *world) public(n *networks) []netip.Prefix {
	if w.Conf.Inited() {
		return ceph.Networks(w.Conf.PublicNetwork)
	}
	if n == nil {
		return w.plannedNetwork(0)
	}
	return []netip.Prefix{n.Network.Masked()}
}

func (w *world) private(n *networks) []netip.Prefix {
	if w.Conf.Inited() {
		return ceph.Networks(w.Conf.ClusterNetwork)
	}
	if n == nil {
		return w.plannedNetwork(1)
	}
	if n.ClusterNetwork == nil {
		return nil
	}
	return []netip.Prefix{n.ClusterNetwork.Masked()}
}

// plannedNetwork is the public (0) or cluster (1) network of the Ceph cluster that an earlier task creates.
func (w *world) plannedNetwork(i int) []netip.Prefix {
	if planned, _ := forecast.Last[forecast.CephNetworks](w.earlier); i < len(planned) {
		return ceph.Networks(planned[i])
	}
	return nil
}

func confOf(w *world) *ceph.Conf {
	if w.Conf == nil {
		return &ceph.Conf{}
	}
	return w.Conf
}

// reaches refuses when a node has no address in any of some networks. Without a known network there is nothing to check.
func (w *world) reaches(host, gate, what string, networks []netip.Prefix) bool {
	if len(networks) == 0 {
		return true
	}
	for _, p := range networks {
		if len(w.addressIn(host, p)) > 0 {
			return true
		}
	}
	names := lists.Map(networks, netip.Prefix.String)
	w.refuse(host, gate, "no interface has an address in Ceph's "+what+" "+strings.Join(names, ", "), "an address in that network",
		"ip addr", "configure an address in that network on the node, or correct the network setting")
	return false
}
