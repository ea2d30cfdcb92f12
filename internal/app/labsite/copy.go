package labsite

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	labceph "github.com/pxrun/pxrun/lab/ceph"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/guest"
	labstorage "github.com/pxrun/pxrun/lab/storage"
)

// copied is a lab that is the copy of a cluster: its machines, and the state that they are brought into. notes say what of the
// cluster is not in it.
type copied struct {
	spec   lab.Spec
	formed lab.Formed
	notes  []string
	// surveyed are the nodes whose findings for a major upgrade are copied.
	surveyed []snapshot.Node
	backups  []placed
}

func (c *copied) note(format string, args ...any) {
	c.notes = lists.AppendNew(c.notes, fmt.Sprintf(format, args...))
}

// copyOf makes the lab of a snapshot, with the hosts that the site has besides its nodes.
func copyOf(s *snapshot.Snapshot, site *inventory.Site, speed float64, seed uint64) (*copied, error) {
	c := &copied{surveyed: s.Nodes, spec: lab.Spec{Speed: speed, Seed: seed}, formed: lab.Formed{
		Files: map[string]string{}, HA: map[string]string{}, Guests: map[string][]guest.Spec{}, Lists: map[string]time.Duration{}, Maintenance: s.Maintenance,
		Master: s.Master,
	}}
	conf, err := s.Conf()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(s.Nodes, func(n snapshot.Node) bool { return n.Online && n.Version != "" })
	if i < 0 {
		return nil, controller.Invalid("the snapshot contains no data for any node")
	}
	for _, n := range s.Nodes {
		c.node(n, s.Nodes[i], conf)
	}
	c.files(s)
	c.siteHosts(site)
	if conf != nil && conf.Device != nil {
		c.arbiter(conf.Device.Host)
	}
	c.storages(s)
	for _, g := range s.Guests {
		one := guest.Spec{ID: g.ID, Running: g.Running, Config: g.Config}
		if n, _ := s.Node(g.Node); n.Machines[g.ID] != "" {
			one.Options = map[string]string{"runningmachine": n.Machines[g.ID]}
		}
		if g.Kind == "ct" {
			one.Type = "lxc"
		}
		c.formed.Guests[g.Node] = append(c.formed.Guests[g.Node], one)
	}
	if s.Ceph != nil {
		c.formed.Ceph = c.ceph(s)
	}
	return c, nil
}

// node makes a machine. Of one that was away not more is known than that it is a node: it is like another one, and off.
func (c *copied) node(n, like snapshot.Node, conf *pve.CorosyncConf) {
	if !n.Online || n.Version == "" {
		c.note("%s could not be read: in the rehearsal this node is a powered-off copy of %s", n.Name, like.Name)
		c.formed.Off = append(c.formed.Off, n.Name)
		n = copyAs(like, n)
	}
	h := lab.HostSpec{
		Name: n.Name, Address: n.Address, PVE: release(n.Version), MemoryMiB: int(n.Memory >> 20), CPUs: n.CPUs, CPUModel: n.CPUModel, CPULevel: level(n.CPUFlags),
		Kernel: n.Kernel, Kernels: lists.Without(n.Kernels, n.Kernel), Pin: n.Pin, NextPin: n.NextPin, ESP: n.EFI,
		Files: maps.Clone(n.Files), Sources: n.Sources, Versions: map[string]string{},
	}
	if n.Subscribed {
		h.Subscription = "pve1c-0123456789"
	}
	h.Interfaces = interfacesOf(n)
	if conf != nil {
		if entry, ok := conf.Node(n.Name); ok {
			for _, link := range entry.LinkNumbers() {
				if _, err := netip.ParseAddr(entry.Links[link]); err == nil {
					h.Links = append(h.Links, entry.Links[link])
				}
			}
		}
		if conf.Device != nil {
			h.Packages = []string{"corosync-qdevice"}
		}
	}
	for _, d := range n.Disks {
		if !d.System {
			h.Disks = append(h.Disks, diskOf(d))
		}
	}
	h.Sizes = sizesOf(n)
	c.packages(&h, n)
	c.spec.Hosts = append(c.spec.Hosts, h)
}

func sizesOf(n snapshot.Node) map[string]int64 {
	sizes := map[string]int64{}
	for id, space := range n.Storages {
		sizes[id] = space.Total
	}
	return sizes
}

// copyAs gives a node that could not be read what another one has, but for what is its own.
func copyAs(like, n snapshot.Node) snapshot.Node {
	out := like
	out.Name, out.Address, out.Interfaces, out.Disks, out.Storages = n.Name, n.Address, nil, nil, nil
	return out
}

var releaseForm = lazy.Compile(`^\d+\.\d+\.\d+`)

// release is a version of pve-manager without what a preliminary one has at its end.
func release(version string) string {
	if found := releaseForm.FindString(version); found != "" {
		return found
	}
	return version
}

// level is the x86-64 level that processors with these flags have.
func level(flags []string) int {
	for level, mark := range []string{"", "", "sse4_2", "avx2", "avx512f"} {
		if level > 1 && !slices.Contains(flags, mark) {
			return level - 1
		}
	}
	return 4
}

// interfacesOf are those of a node, with the main address before others of its interface. A node whose address is on none of them
// gets those that the lab makes.
func interfacesOf(n snapshot.Node) []lab.Interface {
	var out []lab.Interface
	found := false
	for _, i := range n.Interfaces {
		one := lab.Interface{Name: i.Name, MTU: i.MTU, Addresses: slices.Clone(i.Addresses)}
		slices.SortStableFunc(one.Addresses, func(a, b string) int { return own(b, n.Address) - own(a, n.Address) })
		found = found || slices.ContainsFunc(one.Addresses, func(a string) bool { return own(a, n.Address) == 1 })
		out = append(out, one)
	}
	if !found {
		return nil
	}
	return out
}

// own is 1 if a prefix is of an address, else 0.
func own(prefix, address string) int {
	if a, _, _ := strings.Cut(prefix, "/"); a == address {
		return 1
	}
	return 0
}

func diskOf(d snapshot.Disk) disk.Spec {
	out := disk.Spec{Size: d.Size, Model: d.Model, Serial: d.Serial, Rotational: d.Spins}
	if len(d.Names) > 0 {
		out.ID = d.Names[0][strings.LastIndexByte(d.Names[0], '/')+1:]
		for _, name := range d.Names[1:] {
			out.Links = append(out.Links, strings.TrimPrefix(name, "/dev/disk/"))
		}
	}
	if d.Device != "sda" { // which is the lab's own
		out.Device = d.Device
	}
	return out
}

// packages says which versions are installed and what apt finds. Only packages that replace an installed one can be shown, and
// the images of kernels, which come with the package that asks for them.
func (c *copied) packages(h *lab.HostSpec, n snapshot.Node) {
	for name, version := range n.Packages {
		if !strings.HasPrefix(name, "ceph") {
			h.Versions[name] = version
		}
	}
	for _, r := range n.WayBack {
		files := r.Files(func(e pkgarchive.Entry) string { return "!<arch>\n" + e.Name + " " + e.Old.Version + "\n" })
		maps.Copy(files, h.Files)
		h.Files = files
		for _, e := range r.Entries { // a rollback expects a reboot for a package that no repository lists
			if version := h.Versions[e.Name]; version != "" && e.Old.Version != "" {
				h.Updates = added(h.Updates, e.Name+"="+version)
			}
		}
	}
	if n.Unknown != "" {
		c.note("%s: apt cannot list its updates (%s), so the rehearsal has no updates for this node", n.Name, n.Unknown)
	}
	image := regexp.MustCompile(`^proxmox-kernel-.*-pve(-signed)?$`)
	for _, u := range n.Updates {
		switch {
		case u.To == "":
			c.note("%s: the upgrade removes %s, but the rehearsal keeps this package", n.Name, u.Name)
		case u.From == "" && !image.MatchString(u.Name):
			c.note("%s: the upgrade installs the new package %s, but the rehearsal does not", n.Name, u.Name)
		case u.From != "":
			h.Updates = append(h.Updates, u.Name+"="+u.To)
		}
	}
	c.formed.Lists[n.Name] = time.Duration(n.Lists) * time.Second
	const long = 2 * 24 * time.Hour
	if n.Lists == snapshot.NoLists || c.formed.Lists[n.Name] > long {
		c.note(
			"the package lists of %s are old, so the rehearsal is missing newer updates. "+
				"Run apt-get update and take the snapshot again. To simulate updates instead, use --updates", n.Name)
	}
}

// files gives the cluster its files in /etc/pve. Those of Ceph and of the storages have a place of their own.
func (c *copied) files(s *snapshot.Snapshot) {
	c.formed.Corosync = s.Files["corosync.conf"]
	for name, text := range s.Files {
		switch rest, high := strings.CutPrefix(name, "ha/"); {
		case high:
			c.formed.HA[rest] = text
		case name == "user.cfg":
			c.formed.Files[name] = "user:root@pam:1:0:::::\n\n" + text
		case name != "corosync.conf" && name != "ceph.conf" && name != "storage.cfg":
			c.formed.Files[name] = text
		}
	}
}

// siteHosts adds the hosts of the inventory that are no nodes, and gives nodes the users that the inventory logs in as.
func (c *copied) siteHosts(site *inventory.Site) {
	if site == nil {
		return
	}
	for _, one := range labSpec(site, "", 0, 0).Hosts {
		switch h := machineOf(&c.spec, one.Name); {
		case h != nil:
			h.Users, h.BMC = one.Users, one.BMC
		case c.at(one.Address) == nil:
			c.spec.Hosts = append(c.spec.Hosts, lab.HostSpec{Name: one.Name, Address: one.Address, Users: one.Users, BMC: one.BMC})
		}
	}
}

// at finds the machine of an address or name.
func (c *copied) at(address string) *lab.HostSpec {
	for i := range c.spec.Hosts {
		h := &c.spec.Hosts[i]
		if h.Name == address || h.Address == address || slices.Contains(h.Links, address) ||
			slices.ContainsFunc(h.Interfaces, func(n lab.Interface) bool {
				return slices.ContainsFunc(n.Addresses, func(a string) bool { return own(a, address) == 1 })
			}) {
			return h
		}
	}
	return nil
}

// server finds the machine of an address or name, or adds a plain one.
func (c *copied) server(address, name string) *lab.HostSpec {
	if h := c.at(address); h != nil {
		return h
	}
	h := lab.HostSpec{Name: name, Address: address}
	if _, err := netip.ParseAddr(address); err != nil {
		h.Name, h.Address = address, fmt.Sprintf("198.18.200.%d", 1+len(c.spec.Hosts)%250)
	}
	for n := 2; c.at(h.Name) != nil; n++ {
		h.Name = fmt.Sprintf("%s-%d", name, n)
	}
	c.spec.Hosts = append(c.spec.Hosts, h)
	return &c.spec.Hosts[len(c.spec.Hosts)-1]
}

func (c *copied) arbiter(address string) {
	h := c.server(address, "arbiter")
	h.Packages = append(h.Packages, "corosync-qnetd")
}

// storages writes storage.cfg and puts what it names where it is looked for.
func (c *copied) storages(s *snapshot.Snapshot) {
	sections, _ := config.ParseSections([]byte(s.Files["storage.cfg"]))
	for _, one := range sections {
		c.storage(s, one)
		if key := s.Backups[one.ID].Key; key != "" { // a stand-in that opens what the real one opens
			one.Values["encryption-key"] = key
			c.formed.Files["priv/storage/"+one.ID+".enc"] = fmt.Sprintf(`{"data":"bGFi","fingerprint":%q}`, key)
		}
	}
	c.formed.Files["storage.cfg"] = config.FormatSections(sections)
}

func (c *copied) storage(s *snapshot.Snapshot, one config.Section) {
	v := one.Values
	if v["is_mountpoint"] != "" {
		delete(v, "is_mountpoint")
		c.note("storage %s: the rehearsal does not check whether its folder is mounted", one.ID)
	}
	switch one.Type {
	case "dir":
	case "cephfs", "rbd":
		if v["monhost"] != "" {
			c.standIn(one, "its external Ceph cluster")
		}
	case "nfs":
		c.export(s, one.ID, v["server"], labstorage.Export{Kind: "nfs", Name: v["export"]})
	case "cifs":
		c.export(s, one.ID, v["server"], labstorage.Export{Kind: "cifs", Name: v["share"]})
	case "pbs":
		c.export(s, one.ID, v["server"], labstorage.Export{Kind: "pbs", Name: v["datastore"]})
	case "iscsi":
		c.export(s, one.ID, storage.HostOf(v["portal"]), labstorage.Export{Kind: "iscsi", Name: v["target"]})
	case "nvmeof":
		c.export(s, one.ID, storage.FirstHost(v["portals"]), labstorage.Export{Kind: "nvmeof", Name: v["subsysnqn"]})
	case "zfspool":
		c.onNodes(v["nodes"], func(h *lab.HostSpec) { h.Pools = added(h.Pools, v["pool"]) })
	case "lvm":
		c.onNodes(v["nodes"], func(h *lab.HostSpec) { h.Groups = added(h.Groups, v["vgname"]) })
	case "lvmthin":
		c.onNodes(v["nodes"], func(h *lab.HostSpec) {
			h.Groups = added(added(h.Groups, v["vgname"]), v["vgname"]+"/"+v["thinpool"])
		})
	default:
		c.standIn(one, "its type "+one.Type)
	}
}

// standIn lets a storage work although the lab lacks a part of it. The entry keeps its type, which decides where guests can move.
func (c *copied) standIn(one config.Section, lacking string) {
	c.note("storage %s: %s is not simulated, so a stand-in with the same sharing and content takes its place, and never fails", one.ID, lacking)
	if !storage.Shared(one) && !storage.NodeLocal(one) {
		one.Values["shared"] = "1"
		c.note("storage %s: the snapshot does not say whether the storage is shared, so the rehearsal assumes that it is. Take the snapshot again", one.ID)
	}
	isFile := func(content string) bool {
		return !slices.Contains([]string{"images", "rootdir", "none"}, storage.Generic(content))
	}
	if one.Value("path") == "" && (storage.OwnMount(one) != "" || slices.ContainsFunc(storage.Content(one), isFile)) {
		one.Values["path"] = "/mnt/pve/" + one.ID
	}
	c.onNodes("", func(h *lab.HostSpec) { addFile(h, labstorage.StandInFile, one.ID+"\n") })
}

func added(list []string, name string) []string {
	if name == "" || name == "pve" || name == "pve/data" || slices.Contains(list, name) { // every node of a lab has those
		return list
	}
	return append(list, name)
}

func (c *copied) onNodes(list string, change func(*lab.HostSpec)) {
	nodes := config.SplitList(list)
	for i := range c.spec.Hosts {
		if h := &c.spec.Hosts[i]; h.PVE != "" && (len(nodes) == 0 || slices.Contains(nodes, h.Name)) {
			change(h)
		}
	}
}

// export lets the server of a storage offer what the storage mounts, as large as the nodes see it.
func (c *copied) export(s *snapshot.Snapshot, id, server string, e labstorage.Export) {
	for _, n := range s.Nodes {
		e.SizeGiB = max(e.SizeGiB, int(n.Storages[id].Total>>30))
	}
	if server == "" || e.Validate() != nil {
		c.note("storage %s: its server cannot be simulated", id)
		return
	}
	h := c.server(server, "storage")
	if !slices.ContainsFunc(h.Exports, func(o labstorage.Export) bool { return o.Kind == e.Kind && o.Name == e.Name }) {
		h.Exports = append(h.Exports, e)
	}
}

// ceph is the Ceph cluster as the lab takes it.
func (c *copied) ceph(s *snapshot.Snapshot) *labceph.Formed {
	in := s.Ceph
	out := &labceph.Formed{Conf: s.Files["ceph.conf"], Packages: maps.Clone(in.Packages), ActiveManager: in.Active, Flags: in.Flags, NodeFlags: in.NodeFlags, Profiles: map[string]map[string]string{}}
	out.Health = in.Health
	if in.Stretch != nil {
		out.Stretch = labceph.Stretch(*in.Stretch)
	}
	daemons := func(list []snapshot.Daemon) (to []labceph.FormedDaemon) {
		for _, d := range list {
			to = append(to, labceph.FormedDaemon(d))
		}
		return to
	}
	out.Mons, out.Mgrs, out.MDS = daemons(in.Mons), daemons(in.Mgrs), daemons(in.MDS)
	for _, o := range in.OSDs {
		if o.Device == "" {
			o.Device = c.inventDisk(o)
		}
		if o.Device == "" {
			c.note("osd.%d is not in the rehearsal: it does not run on a cluster node", o.ID)
			continue
		}
		c.addPartitions(o)
		out.OSDs = append(out.OSDs, labceph.FormedOSD(o))
	}
	for _, b := range in.Buckets {
		out.Buckets = append(out.Buckets, labceph.FormedBucket(b))
	}
	for _, r := range in.Rules {
		out.Rules = append(out.Rules, labceph.FormedRule{ID: r.ID, Name: r.Name, Root: r.Root, Domain: cmp.Or(r.Domain, "host"), Class: r.Class, Per: r.Per, Erasure: r.Erasure})
	}
	for name, p := range in.Profiles {
		out.Profiles[name] = p
	}
	for _, p := range in.Pools {
		out.Pools = append(out.Pools, labceph.FormedPool{
			ID: p.ID, Name: p.Name, Size: p.Size, MinSize: p.MinSize, PGs: p.PGs, Rule: p.Rule, Profile: p.Profile, Autoscale: p.Autoscale, Applicant: p.Application, TargetRatio: p.TargetRatio,
		})
	}
	for _, f := range in.Filesystems {
		out.Filesystems = append(out.Filesystems, labceph.FormedFilesystem(f))
	}
	return out
}

const tebibyte = 1 << 40

var partitionPath = lazy.Compile(`(-part|^/dev/[a-z]+|^/dev/nvme\d+n\d+p)\d+$`)

// addPartitions gives an OSD the partitions that it lies on. A snapshot lists only whole disks.
func (c *copied) addPartitions(o snapshot.OSD) {
	h := machineOf(&c.spec, o.Node)
	for _, path := range []string{o.Device, o.DB, o.WAL} {
		if h != nil && partitionPath.MatchString(path) {
			part := diskAt(path)
			part.Size = int64(o.Weight * tebibyte)
			addDisk(h, part, 1)
		}
	}
}

// inventDisk gives an OSD whose disk is not known one of its weight, and returns its path; "" if the lab has no such node.
func (c *copied) inventDisk(o snapshot.OSD) string {
	i := slices.IndexFunc(c.spec.Hosts, func(h lab.HostSpec) bool { return h.Name == o.Node && h.PVE != "" })
	if i < 0 {
		return ""
	}
	made := disk.Spec{ID: fmt.Sprintf("ata-REHEARSAL_osd%d", o.ID), Size: int64(o.Weight * tebibyte), Rotational: o.Class == "hdd"}
	c.spec.Hosts[i].Disks = append(c.spec.Hosts[i].Disks, made)
	c.note("the disks of some OSDs are not known: the rehearsal gives these OSDs disks of the same size")
	return "/dev/disk/by-id/" + made.ID
}

// update gives the repositories more than the snapshot knows of.
func (c *copied) update(words []string) {
	for i := range c.spec.Hosts {
		if h := &c.spec.Hosts[i]; h.PVE != "" {
			h.Updates = append(h.Updates, words...)
		}
	}
}
