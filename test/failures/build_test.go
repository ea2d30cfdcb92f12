package failures_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/ceph"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

const (
	nasAddress     = "192.0.2.90"
	arbiterAddress = "192.0.2.91"
	cephNetwork    = 2 // networks 0 and 1 carry the corosync links
)

var common lab.Common

func nodeAddress(index int) string { return fmt.Sprint("192.0.2.", 11+index) }

func linkAddress(network, index int) string { return fmt.Sprintf("10.0.%d.%d", network, index+1) }

func (c *cluster) nfsAddress() string {
	if c.nfsHost == "nas" {
		return nasAddress
	}
	return nodeAddress(c.nodeIndex(c.nfsHost))
}

// startLab builds the cluster, and waits for the first replication.
func (c *cluster) startLab(t *testing.T) *lab.Lab {
	t.Helper()
	l, err := lab.New(lab.Spec{Seed: 1, Common: &common, Hosts: c.hosts()})
	require.NoError(t, err)
	t.Cleanup(l.Close)
	require.NoError(t, l.Form(t.Context(), c.formed()))
	require.NoError(t, l.Clock().Sleep(t.Context(), 3*time.Minute))
	if c.damage != nil {
		c.damage(t, l)
		require.NoError(t, l.Clock().Sleep(t.Context(), 6*time.Minute)) // pvestatd's last reports expire after five minutes
	}
	return l
}

func (c *cluster) hosts() (hosts []lab.HostSpec) {
	exports := []storage.Export{{Kind: "nfs", Name: "/srv/san"}}
	for i, n := range c.nodes {
		h := lab.HostSpec{
			Name: n.name, Address: nodeAddress(i), PVE: c.pve, MemoryMiB: n.memoryGiB << 10, Pools: []string{"tank"},
			Links: []string{linkAddress(0, i), linkAddress(1, i), linkAddress(cephNetwork, i)},
			Disks: []disk.Spec{{ID: "ata-" + n.name}},
		}
		if c.qdevice {
			h.Packages = []string{"corosync-qdevice"}
		}
		if c.nfsHost == n.name {
			h.Exports = exports
		}
		hosts = append(hosts, h)
	}
	if c.nfsHost == "nas" {
		hosts = append(hosts, lab.HostSpec{Name: "nas", Address: nasAddress, Exports: exports})
	}
	if c.qdevice {
		hosts = append(hosts, lab.HostSpec{Name: "arbiter", Address: arbiterAddress, Packages: []string{"corosync-qnetd"}})
	}
	return hosts
}

func (c *cluster) formed() lab.Formed {
	f := lab.Formed{
		Corosync: c.corosyncConf(), Ceph: c.ceph(), Master: c.master, Guests: map[string][]guest.Spec{},
		Files: map[string]string{"storage.cfg": c.storageConf()}, HA: map[string]string{"rules.cfg": c.rules},
	}
	if c.pve == pve8 {
		f.HA = map[string]string{"groups.cfg": c.rules}
	}
	for _, g := range c.guests {
		spec := guest.Spec{
			ID: g.id, MemoryMiB: g.memoryGiB << 10, Running: !g.stopped, System: g.system, Disks: []guest.Disk{{Storage: g.storage, SizeGiB: 1}},
		}
		if g.kind == "ct" {
			spec.Type = "lxc"
		}
		f.Guests[g.node] = append(f.Guests[g.node], spec)
		for i, target := range g.replicas {
			f.Files["replication.cfg"] += fmt.Sprintf("local: %d-%d\n\ttarget %s\n\tsource %s\n\n", g.id, i, target, g.node)
		}
		if g.ha {
			f.HA["resources.cfg"] += g.resourceConf()
		}
	}
	return f
}

func (g tenant) resourceConf() string {
	text := fmt.Sprintf("%s: %d\n\tmax_relocate %d\n", g.kind, g.id, g.maxRelocate)
	if g.group != "" {
		text += "\tgroup " + g.group + "\n"
	}
	if g.stopped {
		return text + "\tstate stopped\n\n"
	}
	return text + "\tstate started\n\n"
}

func (c *cluster) corosyncConf() string {
	var b strings.Builder
	b.WriteString("nodelist {\n")
	for i, n := range c.nodes {
		fmt.Fprintf(&b, "  node {\n    name: %s\n    nodeid: %d\n    quorum_votes: %d\n", n.name, i+1, n.votes)
		for link := range c.links {
			fmt.Fprintf(&b, "    ring%d_addr: %s\n", link, linkAddress(link, i))
		}
		b.WriteString("  }\n")
	}
	b.WriteString("}\n\nquorum {\n")
	if c.qdevice {
		b.WriteString("  device {\n    model: net\n    net {\n      algorithm: ffsplit\n")
		b.WriteString("      host: " + arbiterAddress + "\n      tls: on\n    }\n    votes: 1\n  }\n")
	}
	b.WriteString("  provider: corosync_votequorum\n}\n\ntotem {\n  cluster_name: lab\n  config_version: 4\n")
	for link := range c.links {
		fmt.Fprintf(&b, "  interface {\n    linknumber: %d\n  }\n", link)
	}
	return b.String() + "  link_mode: passive\n  secauth: on\n  version: 2\n}\n"
}

func (c *cluster) storageConf() string {
	const content = "\n\tcontent images,rootdir\n\n"
	text := "lvmthin: local-lvm\n\tthinpool data\n\tvgname pve" + content + "zfspool: tank\n\tpool tank" + content
	text += "dir: local\n\tpath /var/lib/vz" + content
	if c.nfsHost != "" {
		text += "nfs: san\n\texport /srv/san\n\tpath /mnt/pve/san\n\tserver " + c.nfsAddress() + content
	}
	if c.monitors != nil {
		text += "rbd: pool\n\tpool pool" + content
	}
	return text
}

func (c *cluster) ceph() *ceph.Formed {
	if c.monitors == nil {
		return nil
	}
	f := &ceph.Formed{
		Conf: c.cephConf(), Packages: map[string]string{},
		Pools: []ceph.FormedPool{{ID: 1, Name: "pool", Size: c.poolSize, MinSize: 2, PGs: 64, Rule: "replicated_rule", Applicant: "rbd"}},
	}
	if c.stretched {
		f.Rules = []ceph.FormedRule{{ID: 1, Name: "stretched", Domain: "datacenter", Per: 2}}
		f.Pools[0].Rule = "stretched"
	}
	for _, n := range c.nodes {
		f.Packages[n.name] = map[string]string{pve8: "19.2.1-pve3", pve9: "19.2.3-pve2"}[c.pve]
		if slices.Contains(c.monitors, n.name) {
			f.Mons = append(f.Mons, ceph.FormedDaemon{ID: n.name, Node: n.name})
		}
		if n.location != "" {
			f.Buckets = append(f.Buckets, ceph.FormedBucket{Name: n.location, Kind: "datacenter", Parent: "default"})
		}
		if n.osd {
			f.Buckets = append(f.Buckets, ceph.FormedBucket{Name: n.name, Kind: "host", Parent: cmp.Or(n.location, "default")})
			f.OSDs = append(f.OSDs, ceph.FormedOSD{
				ID: len(f.OSDs), Node: n.name, Host: n.name, Class: "ssd", Device: "/dev/disk/by-id/ata-" + n.name, Up: true, In: true,
			})
		}
	}
	f.Mgrs = f.Mons
	return f
}

func (c *cluster) cephConf() string {
	var addresses, sections string
	for _, name := range c.monitors {
		address := linkAddress(cephNetwork, c.nodeIndex(name))
		addresses += " " + address
		sections += fmt.Sprintf("\n[mon.%s]\n\tpublic_addr = %s\n", name, address)
	}
	return "[global]\n\tfsid = 6c5f1f43-5c3d-4f0e-9a53-0f6f3a1d9b21\n\tpublic_network = 10.0.2.0/24\n\tmon_host =" + addresses +
		"\n\n[client]\n\tkeyring = /etc/pve/priv/$cluster.$name.keyring\n" + sections
}
