package labsite

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	labceph "github.com/pxrun/pxrun/lab/ceph"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/releases"
	labstorage "github.com/pxrun/pxrun/lab/storage"
)

// Setup is what a formed cluster has besides its nodes and a shared storage.
type Setup struct {
	Ceph    bool
	QDevice string // the host that is the arbiter, which is added if the site lacks it; "" for none
	Guests  []Guest
	Files   map[string]string // by their path in /etc/pve
	master  string            // see Options.Master
}

// Guest is a guest of a formed cluster.
type Guest struct {
	Node string
	Spec guest.Spec
	HA   map[string]string // the properties of its HA resource; nil if it has none
}

// Machines that a formed cluster has besides those of its site, in the range for benchmarks, which no real network uses.
const (
	sharedName, sharedAddress   = "lab-storage", "198.18.255.1"
	sharedExport                = "/srv/shared"
	arbiterAddress              = "198.18.255.2"
	labSubscription             = "pve1c-0123456789"
	labFSID                     = "6c5f1f43-5c3d-4f0e-9a53-0f6f3a1d9b21"
	monitors, copies, fewCopies = 3, 3, 2 // of Ceph
)

// grown makes of fresh nodes a cluster that has been there for long. Without a cluster the machines stay as they are.
type grown struct {
	cluster *inventory.Cluster
	nodes   []inventory.Host
	setup   Setup
	release string

	spec   lab.Spec
	formed lab.Formed
}

func grow(spec lab.Spec, site *inventory.Site, cluster *inventory.Cluster, o Setup, release string) (*grown, error) {
	g := &grown{cluster: cluster, setup: o, release: release, spec: spec, formed: lab.Formed{Files: map[string]string{}, HA: map[string]string{}, Guests: map[string][]guest.Spec{}}}
	for _, name := range cluster.Nodes {
		if h, ok := site.Host(name); ok {
			g.nodes = append(g.nodes, h)
		}
	}
	// The master's watchdog is armed, and its node is upgraded late. So chance would change what an upgrade does.
	g.formed.Master = cmp.Or(o.master, g.nodes[0].Name)
	for i := range g.spec.Hosts {
		if h := &g.spec.Hosts[i]; h.PVE != "" {
			h.Subscription = labSubscription
		}
	}
	sharedServer(&g.spec)
	device := ""
	if o.QDevice != "" {
		device = g.arbiter(o.QDevice)
	}
	g.formed.Corosync = g.corosync(device)
	storages := installedStorages(release) +
		fmt.Sprintf("nfs: shared\n\texport %s\n\tpath /mnt/pve/shared\n\tserver %s\n\tcontent images,rootdir\n\n", sharedExport, sharedAddress)
	if o.Ceph {
		g.formed.Ceph = g.ceph()
		storages += "rbd: vm\n\tcontent images,rootdir\n\tkrbd 0\n\tpool vm\n\n"
	}
	g.formed.Files["storage.cfg"] = storages
	if err := g.guests(); err != nil {
		return nil, err
	}
	for name, text := range o.Files {
		if rest, high := strings.CutPrefix(name, "ha/"); high {
			g.formed.HA[rest] = text
			continue
		}
		g.formed.Files[name] = text
	}
	return g, nil
}

// machine is the machine of a name; nil if there is none.
func (g *grown) machine(name string) *lab.HostSpec { return machineOf(&g.spec, name) }

// sharedServer is the lab's own server of storage, which is added if it is missing.
func sharedServer(spec *lab.Spec) *lab.HostSpec {
	if machineOf(spec, sharedName) == nil {
		exports := []labstorage.Export{{Kind: "nfs", Name: sharedExport}}
		spec.Hosts = append(spec.Hosts, lab.HostSpec{Name: sharedName, Address: sharedAddress, Exports: exports})
	}
	return machineOf(spec, sharedName)
}

// installedStorages is the storage.cfg that the installer of a release writes.
func installedStorages(release string) string {
	content := "iso,vztmpl,backup"
	if !strings.HasPrefix(release, "8") {
		content += ",import"
	}
	return "dir: local\n\tpath /var/lib/vz\n\tcontent " + content +
		"\n\nlvmthin: local-lvm\n\tthinpool data\n\tvgname pve\n\tcontent rootdir,images\n\n"
}

// arbiter gives the cluster a QDevice and returns its address.
func (g *grown) arbiter(name string) string {
	if g.machine(name) == nil {
		g.spec.Hosts = append(g.spec.Hosts, lab.HostSpec{Name: name, Address: arbiterAddress})
	}
	h := g.machine(name)
	h.Packages = append(h.Packages, "corosync-qnetd")
	for _, n := range g.nodes {
		node := g.machine(n.Name)
		node.Packages = append(node.Packages, "corosync-qdevice")
	}
	return h.Address
}

// linksOf are the addresses of a node's corosync links.
func linksOf(h inventory.Host, address string) []string {
	if len(h.Node.Links) == 0 {
		return []string{address}
	}
	return lists.Map(h.Node.Links, func(l inventory.Link) string { return l.Address.String() })
}

// corosync writes the corosync.conf that the inventory wants.
func (g *grown) corosync(device string) string {
	var b strings.Builder
	b.WriteString("logging {\n  debug: off\n  to_syslog: yes\n}\n\nnodelist {\n")
	taken := map[int]bool{}
	for _, h := range g.nodes {
		taken[h.Node.ID] = true
	}
	next, links := 1, 0
	for _, h := range g.nodes {
		id := h.Node.ID
		for ; id == 0; next++ {
			if !taken[next] {
				id = next
			}
		}
		fmt.Fprintf(&b, "  node {\n    name: %s\n    nodeid: %d\n    quorum_votes: %d\n", h.Name, id, h.Node.Votes)
		for i, link := range linksOf(h, g.machine(h.Name).Address) {
			fmt.Fprintf(&b, "    ring%d_addr: %s\n", i, link)
			links = max(links, i+1)
		}
		b.WriteString("  }\n")
	}
	b.WriteString("}\n\nquorum {\n")
	if device != "" {
		fmt.Fprintf(&b, "  device {\n    model: net\n    net {\n      algorithm: ffsplit\n      host: %s\n      tls: on\n    }\n    votes: 1\n  }\n", device)
	}
	fmt.Fprintf(&b, "  provider: corosync_votequorum\n}\n\ntotem {\n  cluster_name: %s\n  config_version: 4\n", g.cluster.Name)
	for i := range links {
		fmt.Fprintf(&b, "  interface {\n    linknumber: %d\n  }\n", i)
	}
	b.WriteString("  ip_version: ipv4-6\n  link_mode: passive\n  secauth: on\n  version: 2\n}\n")
	return b.String()
}

// ceph is a healthy cluster with an OSD on each disk that the inventory names, or on one that is made up.
func (g *grown) ceph() *labceph.Formed {
	f := &labceph.Formed{Packages: map[string]string{}, ActiveManager: g.nodes[0].Name}
	pve := releases.PVEOf(g.release)
	version := releases.CephOf(pve.UsualCeph).Versions[pve.Major]
	var addresses []string
	sections := ""
	for i, h := range g.nodes {
		f.Packages[h.Name] = version
		if i < monitors {
			address, ok := addressVar(h, "ceph")
			if !ok {
				address = g.machine(h.Name).Address
			}
			addresses = append(addresses, address)
			sections += fmt.Sprintf("\n[mon.%s]\n\tpublic_addr = %s\n", h.Name, address)
			f.Mons = append(f.Mons, labceph.FormedDaemon{ID: h.Name, Node: h.Name})
			f.Mgrs = append(f.Mgrs, labceph.FormedDaemon{ID: h.Name, Node: h.Name})
		}
		disks := h.Node.OSDs
		if len(disks) == 0 {
			id := "ata-LAB_SSD_" + h.Name
			node := g.machine(h.Name)
			node.Disks = append(node.Disks, disk.Spec{ID: id})
			disks = []inventory.OSD{{Device: "/dev/disk/by-id/" + id}}
		}
		for _, d := range disks {
			class := cmp.Or(d.Class, "ssd")
			f.OSDs = append(f.OSDs, labceph.FormedOSD{ID: len(f.OSDs), Node: h.Name, Host: h.Name, Class: class, Device: d.Device, DB: d.DBDevice, WAL: d.WALDevice, Up: true, In: true})
		}
	}
	size, usual := min(copies, len(g.nodes)), copies
	if len(g.nodes) == 1 {
		size = min(copies, len(f.OSDs))
		usual = size
		f.Rules = []labceph.FormedRule{{Name: "replicated_rule", Domain: "osd"}}
	}
	network := around(addresses[0])
	f.Conf = fmt.Sprintf("[global]\n\tauth_client_required = cephx\n\tauth_cluster_required = cephx\n\tauth_service_required = cephx\n\tcluster_network = %s\n\tfsid = %s\n"+
		"\tmon_allow_pool_delete = true\n\tmon_host = %s\n\tms_bind_ipv4 = true\n\tms_bind_ipv6 = false\n\tosd_pool_default_min_size = %d\n\tosd_pool_default_size = %d\n\tpublic_network = %s\n\n"+
		"[client]\n\tkeyring = /etc/pve/priv/$cluster.$name.keyring\n%s", network, labFSID, strings.Join(addresses, " "),
		min(fewCopies, usual), usual, network, sections)
	for i, p := range []labceph.FormedPool{{Name: ".mgr", PGs: 1, Applicant: "mgr"}, {Name: "vm", PGs: 32, Applicant: "rbd"}} {
		p.ID, p.Size, p.MinSize, p.Rule = i+1, size, min(fewCopies, size), "replicated_rule"
		f.Pools = append(f.Pools, p)
	}
	return f
}

// around is the network of an address.
func around(address string) string {
	a, err := netip.ParseAddr(address)
	if err != nil {
		return address
	}
	bits := 24
	if a.Is6() {
		bits = 64
	}
	return netip.PrefixFrom(a, bits).Masked().String()
}

// guests puts the guests on their nodes, and under the HA manager.
func (g *grown) guests() error {
	resources := ""
	for _, placed := range g.setup.Guests {
		node, one, high := placed.Node, placed.Spec, placed.HA
		if !slices.Contains(g.cluster.Nodes, node) {
			return fmt.Errorf("guests: %d: node %q is not in cluster %s, which has %s", one.ID, node, g.cluster.Name, strings.Join(g.cluster.Nodes, ", "))
		}
		g.formed.Guests[node] = append(g.formed.Guests[node], one)
		if high != nil {
			kind := "vm"
			if one.Type == "lxc" {
				kind = "ct"
			}
			resources += fmt.Sprintf("%s: %d\n", kind, one.ID)
			for _, key := range slices.Sorted(maps.Keys(high)) {
				resources += fmt.Sprintf("\t%s %s\n", key, high[key])
			}
			resources += "\n"
		}
	}
	if resources != "" {
		g.formed.HA["resources.cfg"] = resources
	}
	return nil
}
