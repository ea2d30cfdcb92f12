package night_test

import (
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
)

const (
	localStorages = "dir: local\n\tpath /var/lib/vz\n\tcontent iso,vztmpl,backup\n" + thinStorage
	nfsStorage    = "\nnfs: %[1]s\n\texport /srv/%[1]s\n\tpath /mnt/pve/%[1]s\n\tserver %s\n\tcontent %s\n"
	quorumDevice  = "quorum {\n  device {\n    model: net\n    net {\n      algorithm: ffsplit\n      host: " + subnet +
		"91\n      tls: on\n    }\n    votes: 1\n  }\n"
)

// resident is a guest, as its owner wants it.
type resident struct {
	guest.Spec
	// permanent guests are never removed or stopped by their owner.
	permanent bool
	created   time.Time
	// confirmed says that the admin has accepted an earlier guest's policy for this ID.
	confirmed bool
}

func (r *resident) onSharedStorage() bool { return r.Disks[0].Storage == "san" }

func (r *resident) tool() string {
	if r.Type == "lxc" {
		return "pct"
	}
	return "qm"
}

func (y *year) chance(percent int) bool { return y.random.IntN(100) < percent }

func pickOne[T any](y *year, all ...T) T { return all[y.random.IntN(len(all))] }

// has draws whether the cluster has a feature, and counts it.
func (y *year) has(feature string, percent int) bool {
	drawn := y.chance(percent)
	if drawn {
		y.count("clusters with " + feature)
	}
	return drawn
}

// drawCluster fills a cluster of bare nodes with storages, servers and guests.
func (y *year) drawCluster(nodes []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
	size := len(nodes)
	y.count(fmt.Sprint("clusters of size ", size))
	f.Files = map[string]string{"storage.cfg": localStorages}
	if size == 1 {
		f.Corosync = ""
	}
	for i := range nodes {
		nodes[i].MemoryMiB = 64 << 10
		nodes[i].Files = map[string]string{"/var/lib/vz/template/iso/setup.iso": "image"}
		if size%2 == 0 {
			nodes[i].Packages = []string{"corosync-qdevice"}
		}
		y.workers = append(y.workers, nodes[i].Name)
	}
	if size > 3 && y.has("a sleeping node", 60) { // a smaller cluster has no vote to spare
		y.sleeper = y.workers[size-1]
		y.workers = y.workers[:size-1]
	}
	servers := y.drawServers(size, f)
	withHA := size > 1 && y.shared && y.has("HA", 50)
	f.HA = map[string]string{}
	for i, node := range y.workers {
		for range 1 + y.random.IntN(2) {
			f.Guests[node] = append(f.Guests[node], y.drawGuest().Spec)
		}
		if withHA && i < 2 {
			r := y.newVM("san")
			r.permanent = true
			f.Guests[node] = append(f.Guests[node], r.Spec)
			f.HA["resources.cfg"] += fmt.Sprintf("vm: %d\n\tstate started\n\n", r.ID)
		}
	}
	return append(nodes, servers...)
}

// drawServers draws the hosts that the cluster depends on. Some are guests of the cluster.
func (y *year) drawServers(size int, f *lab.Formed) (servers []lab.HostSpec) {
	virtualize := func(name string, withDevice bool) {
		r := y.newVM("thin")
		r.Name = name
		r.System = name
		r.permanent = true
		if withDevice {
			r.Options["hostpci0"] = fmt.Sprintf("0000:%02x:00.0", r.ID-99)
		}
		node := pickOne(y, y.workers...)
		f.Guests[node] = append(f.Guests[node], r.Spec)
	}
	export := func(host, address, name, content string) {
		servers = append(servers, lab.HostSpec{Name: host, Address: address, Exports: []storage.Export{{Kind: "nfs", Name: "/srv/" + name}}})
		f.Files["storage.cfg"] += fmt.Sprintf(nfsStorage, name, address, content)
	}
	if y.shared = y.has("shared storage", 70); y.shared {
		export("nas", subnet+"90", "san", "images,rootdir")
		if y.has("the NAS in a guest", 35) {
			virtualize("nas", y.chance(60))
		}
	}
	if size%2 == 0 {
		servers = append(servers, lab.HostSpec{Name: "arbiter", Address: subnet + "91", Packages: []string{"corosync-qnetd"}})
		f.Corosync = strings.Replace(f.Corosync, "quorum {\n", quorumDevice, 1)
		if y.has("the QDevice in a guest", 50) {
			virtualize("arbiter", false)
		}
	}
	if y.has("the backup server in a guest", 25) {
		export("vault", subnet+"92", "backups", "backup")
		virtualize("vault", y.chance(50))
	}
	if y.has("the DNS server in a guest", 20) {
		servers = append(servers, lab.HostSpec{Name: "dns", Address: subnet + "53"})
		virtualize("dns", false)
	}
	if y.has("the gateway in a guest", 20) {
		servers = append(servers, lab.HostSpec{Name: "router", Address: subnet + "1"})
		virtualize("router", y.chance(50))
	}
	return servers
}

// newVM registers a running VM. Like Proxmox VE, it takes the lowest free ID.
func (y *year) newVM(on string) *resident {
	id := 100
	for y.guests[id] != nil {
		id++
	}
	disk := guest.Disk{Storage: on, SizeGiB: 1}
	if on == "san" && y.created%3 > 0 { // a raw image cannot have snapshots
		disk.Format = "qcow2"
	}
	y.created++
	y.guests[id] = &resident{created: time.Now(), Spec: guest.Spec{
		ID: id, Name: fmt.Sprint("app", y.created), MemoryMiB: 1024, Running: true, OnBoot: y.chance(60),
		Disks:   []guest.Disk{disk},
		Options: map[string]string{"net0": fmt.Sprintf("virtio=BC:24:11:AA:%02X:%02X,bridge=vmbr0", y.created>>8, y.created&0xff)},
	}}
	return y.guests[id]
}

func (y *year) drawGuest() *resident {
	on := "thin"
	if y.shared && y.chance(70) {
		on = "san"
	}
	r := y.newVM(on)
	kind := pickOne(y, "plain", "plain", "plain", "container", "container", "PCI", "USB", "ISO")
	switch kind {
	case "container":
		r.Type = "lxc"
		r.Options = nil
		r.Disks[0].Format = ""
	case "PCI":
		r.Options["hostpci0"] = fmt.Sprintf("0000:%02x:00.0", r.ID-99)
	case "USB":
		r.Options["usb0"] = fmt.Sprintf("host=1234:%04d", r.ID)
	case "ISO":
		r.Options["ide2"] = setupCD
	}
	y.count("guests: "+kind, r.ID, on)
	return r
}
