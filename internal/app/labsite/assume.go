package labsite

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	pveguest "github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/runbooks"
)

// assumer gives the nodes of one cluster what the site takes as given.
type assumer struct {
	*needs
	spec   *lab.Spec
	nodes  []inventory.Host
	formed *lab.Formed // nil for fresh nodes
	// storages is the text of storage.cfg, and places say where the files of a storage lie: a folder, or an export.
	storages string
	places   map[string]string
	pools    string
	mappings map[string]string // the files by their names
	reloads  []wiring
	lost     bool // see Options
}

// assume makes the nodes as large as the site needs, and adds what it uses and does not make. It returns the nodes
// whose network must be reloaded.
func assume(spec *lab.Spec, doc *runbooks.Document, o Options, formed ...lab.Formed) (reloads []wiring) {
	all, reloads := needsOf(doc), assumeNoBridge(spec, doc)
	for _, c := range doc.Site.Clusters {
		a := &assumer{needs: all[c.Name], spec: spec, storages: installedStorages(o.Release), places: map[string]string{"local": "/var/lib/vz"}}
		a.nodes, a.mappings = nodesOf(doc.Site, c), map[string]string{}
		if a.lost = o.lost; o.onZFS {
			local, _, _ := strings.Cut(a.storages, "lvmthin:")
			a.storages = local + "zfspool: local-zfs\n\tpool rpool/data\n\tcontent images,rootdir\n\tsparse 1\n\n"
		}
		if i := slices.IndexFunc(formed, func(f lab.Formed) bool { return slices.Contains(c.Nodes, f.Node) }); i >= 0 {
			a.formed, a.storages, a.places["shared"] = &formed[i], formed[i].Files["storage.cfg"], sharedAddress+":"+sharedExport
		}
		if len(a.nodes) > 0 {
			a.cephNetworks(doc)
			installed := a.storages
			if o.placeholders && wantsPlaceholders(doc, c) {
				a.addPlaceholders(doc, c)
			}
			a.all(installed)
		}
		reloads = append(reloads, a.reloads...)
	}
	slices.Sort(spec.Assumed)
	spec.Assumed = slices.Compact(spec.Assumed)
	return reloads
}

func nodesOf(site *inventory.Site, c *inventory.Cluster) (nodes []inventory.Host) {
	for _, name := range c.Nodes {
		h, _ := site.Host(name)
		nodes = append(nodes, h)
	}
	return nodes
}

// assumeUnseen gives a copy the devices, folders and ZFS pools that mappings and data sets need. No snapshot has them.
func (c *copied) assumeUnseen(doc *runbooks.Document) {
	c.layOutPools(doc)
	all := needsOf(doc)
	for _, cluster := range doc.Site.Clusters {
		a := &assumer{needs: all[cluster.Name], spec: &c.spec, nodes: nodesOf(doc.Site, cluster)}
		give := map[string]func(need){aPath: a.path, aPCI: a.pci, aUSB: a.usb, aDataset: a.zpool}
		for _, one := range a.given() {
			if one.kind == aDataset || strings.HasPrefix(one.by.module, "mapping_") {
				give[one.kind](one)
			}
		}
	}
	if added := lists.SortedSet(c.spec.Assumed); len(added) > 0 {
		c.note("the real devices and data sets, so the tasks that manage them show changes. The lab uses placeholders for: %s", byKind(added))
	}
	c.spec.Assumed = nil
}

func (a *assumer) all(installed string) {
	for _, d := range a.tasks {
		if id := cmp.Or(d.get("id"), d.label); d.module == "storage" && d.get("server") != "" {
			a.places[id] = d.get("server") + ":" + cmp.Or(d.get("export"), d.get("share"))
		} else if d.module == "storage" && d.get("path") != "" {
			a.places[id] = d.get("path")
		}
	}
	a.installer()
	give := map[string]func(need){
		aStorage: a.storage, aVolume: a.volume, aBridge: a.bridge, aPath: a.path, aDevice: a.path, aPCI: a.pci, aUSB: a.usb,
		aTemplate: a.template, aPool: a.pool, aDataset: a.dataset,
		aPCIMapping: a.mapping, aUSBMapping: a.mapping, aDirMapping: a.mapping,
	}
	for _, one := range a.given() {
		if provide := give[one.kind]; provide != nil {
			provide(one)
		}
	}
	for name, text := range a.mappings {
		a.clusterFile(name, text)
	}
	if a.storages != installed || a.lost {
		a.clusterFile("storage.cfg", a.storages)
	}
	if a.pools != "" && (a.formed == nil || a.formed.Files["user.cfg"] == "") {
		a.clusterFile("user.cfg", "user:root@pam:1:0:::admin@example.com:::\n"+a.pools)
	}
	for _, h := range a.nodes {
		if !a.lost {
			a.size(h)
		}
	}
}

// installer gives the storage local-lvm the thin pool that the site declares for it, as on a node that began as Debian.
func (a *assumer) installer() {
	const usual = "lvmthin: local-lvm\n\tthinpool data\n\tvgname pve\n"
	for _, d := range a.tasks {
		if d.module != "storage" || cmp.Or(d.get("id"), d.label) != "local-lvm" {
			continue
		}
		group, pool := cmp.Or(d.get("vgname"), "pve"), cmp.Or(d.get("thinpool"), "data")
		entry := fmt.Sprintf("lvmthin: local-lvm\n\tthinpool %s\n\tvgname %s\n", pool, group)
		if entry != usual && d.get("type") == "lvmthin" && len(a.on(a.nodes, aStorage, "local-lvm")) > 0 {
			a.storages = strings.Replace(a.storages, usual, entry, 1)
		}
	}
}

// on notes an assumption, and returns the nodes to which it applies: those of some that the inventory does not describe.
func (a *assumer) on(nodes []inventory.Host, kind, name string) (machines []*lab.HostSpec) {
	id, _, _ := strings.Cut(name, ":")
	onServer := kind == aVolume && strings.Contains(a.places[id], ":")
	lost := a.lost && slices.Contains(lostKinds, kind) && !onServer
	for _, h := range nodes {
		if has := h.Node.Lab.Has; has == nil && !lost {
			a.spec.Assumed = append(a.spec.Assumed, kind+" "+name)
		} else if !slices.Contains(has, name) {
			continue
		}
		machines = append(machines, machineOf(a.spec, h.Name))
	}
	return machines
}

// nodeOf is the node of a guest that needs hardware: the declared one, else one that is said to have it, else the first.
func (a *assumer) nodeOf(one need) []inventory.Host {
	i := slices.IndexFunc(a.nodes, func(h inventory.Host) bool { return h.Name == one.by.get("node") })
	if i < 0 {
		i = max(0, slices.IndexFunc(a.nodes, func(h inventory.Host) bool { return slices.Contains(h.Node.Lab.Has, one.name) }))
	}
	return a.nodes[i : i+1]
}

func machineOf(spec *lab.Spec, name string) *lab.HostSpec {
	if i := slices.IndexFunc(spec.Hosts, func(h lab.HostSpec) bool { return h.Name == name }); i >= 0 {
		return &spec.Hosts[i]
	}
	return nil
}

func addFile(h *lab.HostSpec, name, text string) {
	if h.Files == nil {
		h.Files = map[string]string{}
	}
	h.Files[name] += text
}

func (a *assumer) clusterFile(name, text string) {
	if a.formed != nil {
		a.formed.Files[name] = text
		return
	}
	for _, h := range a.nodes {
		addFile(machineOf(a.spec, h.Name), "/etc/pve/"+name, text)
	}
}

// mapping adds a resource mapping that a VM uses.
func (a *assumer) mapping(one need) {
	file, entries := "mapping/"+strings.TrimSuffix(one.kind, "-mapping")+".cfg", ""
	if misspelt(one.name, a.made[one.kind]) || strings.Contains("\n"+a.mappings[file], "\n"+one.name+"\n") {
		return
	}
	for _, h := range a.on(a.nodes, one.kind, one.name) {
		entries += "\tmap node=" + h.Name + "\n"
	}
	if entries != "" {
		a.mappings[file] += one.name + "\n" + entries + "\n"
	}
}

func (a *assumer) bridge(one need) {
	lacking := slices.DeleteFunc(slices.Clone(a.nodes), func(node inventory.Host) bool {
		h := machineOf(a.spec, node.Name) // it has a bridge for each address
		further := lists.Without(h.Links, h.Address)
		number, err := strconv.Atoi(strings.TrimPrefix(one.name, "vmbr"))
		return err == nil && number <= len(further) || strings.Contains(h.Files[assumedBridges], "auto "+one.name+"\n")
	})
	for _, h := range a.on(lacking, aBridge, one.name) {
		if h.Files[assumedBridges] == "" {
			a.reloads = append(a.reloads, wiring{node: h.Name})
		}
		addFile(h, assumedBridges, fmt.Sprintf("auto %s\niface %[1]s inet manual\n\tbridge-ports none\n\tbridge-vlan-aware yes\n"+
			"\tbridge-vids 2-4094\n\tmtu %d\n", one.name, max(1500, largest(one.by.values["nic.mtu"]))))
	}
}

const assumedBridges = "/etc/network/interfaces.d/assumed"

var (
	diskPath = re(`^/dev/(disk/|sd[b-z]|nvme|vd)`)
	// deviceFolder matches what is bound from /dev and is a folder.
	deviceFolder = re(`^/dev/(dri|snd|net|bus/usb(/\d+)?|serial/by-id|nvidia-caps)/?$`)
)

func (a *assumer) path(one need) {
	if slices.Contains([]string{"/dev/net/tun", "/dev/fuse", "/dev/net"}, one.name) {
		return
	}
	for _, h := range a.on(a.nodeOf(one), one.kind, one.name) {
		switch {
		case diskPath.MatchString(one.name):
			addDisk(h, diskAt(one.name), 1)
		case strings.HasPrefix(one.name, "/dev/") && !deviceFolder.MatchString(one.name):
			addFile(h, one.name, "")
		default:
			addFile(h, path.Clean(one.name)+"/", "")
		}
	}
}

func (a *assumer) pci(one need) {
	address := strings.ToLower(one.name)
	if strings.Count(address, ":") == 1 {
		address = "0000:" + address
	}
	if !strings.Contains(address, ".") {
		address += ".0"
	}
	for _, h := range a.on(a.nodeOf(one), aPCI, one.name) {
		dir, d := "/sys/bus/pci/devices/"+address+"/", one.by
		if d.module == "mapping_pci" || h.Files[dir+"vendor"] == "" {
			id := map[string]string{"mapping_pci": d.get("id")}[d.module]
			addID(h, dir+"vendor", dir+"device", "0x", id)
			addID(h, dir+"subsystem_vendor", dir+"subsystem_device", "0x", d.get("subsystem_id"))
		}
		if d.module == "mapping_pci" {
			addFile(h, "/sys/kernel/iommu_groups/"+cmp.Or(d.get("iommu_group"), "1")+"/devices/"+address+"/", "")
		}
		if d.get("mdev") == "true" {
			addFile(h, dir+"mdev_supported_types/", "")
		}
		addFile(h, "/sys/class/iommu/dmar0/", "")
	}
}

func (a *assumer) usb(one need) {
	for _, h := range a.on(a.nodeOf(one), aUSB, one.name) {
		dir := "/sys/bus/usb/devices/" + cmp.Or(one.by.get("path"), fmt.Sprint("9-", len(h.Files)+1)) + "/"
		addID(h, dir+"idVendor", dir+"idProduct", "", one.by.get("id"))
	}
}

// addID writes the halves of a device's ID into two files.
func addID(h *lab.HostSpec, vendorFile, deviceFile, prefix, id string) {
	vendor, device, _ := strings.Cut(strings.ReplaceAll(strings.ToLower(cmp.Or(id, "1af4:1100")), "0x", ""), ":")
	addFile(h, vendorFile, "")
	h.Files[vendorFile], h.Files[deviceFile] = prefix+vendor+"\n", prefix+device+"\n"
}

func (a *assumer) pool(one need) {
	if line := "pool:" + one.name + "::::\n"; !strings.Contains(a.pools, line) && len(a.on(a.nodes, aPool, one.name)) > 0 {
		a.pools += line
	}
}

// template adds the source of a clone. It has the disks that the clone declares, in the smallest size.
func (a *assumer) template(one need) {
	id, _ := strconv.Atoi(one.name) // digits
	node, d, on := a.nodeOf(one), one.by, map[string][]guest.Spec{}
	if a.formed != nil {
		on = a.formed.Guests
	} else {
		node = a.nodes[:1] // a node with guests cannot join
		on[node[0].Name] = machineOf(a.spec, node[0].Name).Guests
	}
	if slices.ContainsFunc(slices.Concat(slices.Collect(maps.Values(on))...), func(g guest.Spec) bool { return g.ID == id }) {
		return
	}
	at := cmp.Or(d.get("disk.storage"), d.get("rootfs.storage"), "local-lvm")
	if at == "local-lvm" && d.get("disk.storage")+d.get("rootfs.storage") == "" && len(a.nodes) > 1 {
		at = "templates" // from which every node can clone
		a.storage(need{aVolume, at, d})
	}
	g := guest.Spec{ID: id, Name: "template", Template: true, Disks: []guest.Disk{{Key: d.get("disk.slot"), Storage: at, SizeGiB: 1}}}
	if d.module == "container" {
		g.Type = "lxc"
	}
	for _, h := range a.on(node, aTemplate, one.name) {
		if a.formed == nil {
			h.Guests = append(h.Guests, g)
		} else {
			on[h.Name] = append(on[h.Name], g)
		}
	}
}

func largest(numbers []string) (most int) {
	for _, text := range numbers {
		n, _ := strconv.Atoi(text) // what is no number counts as 0
		most = max(most, n)
	}
	return most
}

// size makes a node large enough for all guests of its cluster, since they may all move to it.
func (a *assumer) size(node inventory.Host) {
	const usualCPUs, usualMemory, usualStorage, reserved = 4, 16 << 10, 400, 4 << 10
	cpus, memory, bytes, h := 0, 0, int64(0), machineOf(a.spec, node.Name)
	for _, d := range a.tasks {
		for _, property := range []string{"volsize", "reservation", "refreservation"} {
			bytes += max(pveguest.ParseSize(d.get("properties."+property)), 0)
		}
		if d.module != "vm" && d.module != "container" {
			continue
		}
		pinned := largest(strings.FieldsFunc(d.get("options.affinity"), func(r rune) bool { return r == ',' || r == '-' }))
		cpus = max(cpus, pinned+1, largest(d.values["cores"])*max(1, largest(d.values["sockets"])))
		memory += cmp.Or(largest(d.values["memory"]), map[string]int{"vm": 2 << 10}[d.module], 512)
		for _, size := range slices.Concat(d.values["disk.size"], d.values["rootfs.size"], d.values["mount.size"]) {
			bytes += pveguest.ParseSize(size)
		}
		if strings.HasPrefix(d.get("cpu"), "x86-64-v4") {
			h.CPULevel = 4
		}
	}
	fit := func(declared, needed, usual, unit int, what string) int {
		if declared > 0 || needed <= usual {
			return declared
		}
		for usual < needed {
			usual *= 2
		}
		a.spec.Assumed = append(a.spec.Assumed, fmt.Sprintf("capacity: %d %s", usual/unit, what))
		return usual
	}
	if memory+reserved > usualMemory && a.formed != nil {
		memory += usualMemory // for the guests that it has already
	}
	h.CPUs = fit(node.Node.Lab.CPUs, cpus, usualCPUs, 1, "CPUs")
	h.MemoryMiB = fit(node.Node.Lab.MemoryMiB, memory+reserved, usualMemory, 1<<10, "GiB of memory")
	h.StorageGiB = fit(node.Node.Lab.StorageGiB, int(bytes>>30)*3/2, usualStorage, 1, "GiB in each pool")
}

// addServer adds a machine for a server of storage that the inventory does not have. No name under .invalid gets one.
func addServer(spec *lab.Spec, server string) {
	if server == "" || strings.HasSuffix(server, ".invalid") || slices.ContainsFunc(spec.Hosts, func(h lab.HostSpec) bool { return serves(h, server) }) {
		return
	}
	if server == sharedAddress { // the site was imported from a lab
		sharedServer(spec)
		return
	}
	h := lab.HostSpec{Name: server, Address: fmt.Sprintf("198.18.254.%d", len(spec.Hosts)%250+1)}
	if _, err := netip.ParseAddr(server); err == nil {
		h.Name, h.Address = "server-"+strings.NewReplacer(".", "-", ":", "-").Replace(server), server
	}
	spec.Hosts, spec.Assumed = append(spec.Hosts, h), append(spec.Assumed, "server "+server)
}

func serves(h lab.HostSpec, server string) bool {
	return server == h.Name || server == h.Address || slices.Contains(h.Links, server)
}

// AssumedNote says what a lab has only because the site assumes it.
func AssumedNote(assumed []string) string {
	return "The lab added these items, which your files expect on the real nodes: " + byKind(assumed)
}

// Outgrown reports whether a lab that is started now would get something that this one has not.
func (l *Access) Outgrown(doc *runbooks.Document) bool {
	has := slices.Clone(l.Assumed)
	if machineOf(&l.lab.Spec, sharedName) != nil {
		has = append(has, "storage shared", "storage vm")
	}
	return !lists.ContainsAll(has, FreshSpec(doc, Options{}).Assumed)
}
