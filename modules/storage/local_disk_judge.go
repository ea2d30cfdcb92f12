package storage

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/blockdev"
	"github.com/pxrun/pxrun/modules/internal/inuse"
)

const (
	// sizeTolerance is by how much ZFS lets the disks of a mirror or RAIDZ differ.
	sizeTolerance = 16 << 20
	// smallestThinDisk leaves room beside the 2 GiB that Proxmox VE takes for metadata.
	smallestThinDisk = 3 << 30
)

// verdict is what has to be done for a pool on one node.
type verdict struct {
	args localDiskArgs
	host string
	// exists says that the pool is there; unfinished that only its empty volume group is.
	exists, unfinished bool
	disks              []poolDisk
	findings           []finding.Finding
	refusals           module.Refusals
}

// poolDisk is a disk that a pool is created on.
type poolDisk struct {
	*ceph.Disk
	lasting []string // its names in /dev/disk/by-id
	name    string
	wipe    bool
}

func (v *verdict) refuse(saw, want, look, fix string) *module.Listed {
	return v.refusals.Add(&module.Refusal{Host: v.host, Gate: v.args.gate(), Saw: saw, Want: want, Look: look, Fix: fix})
}

// judgePool compares a task with a node. reserved says what other tasks need disks for.
func judgePool(n *nodeDisks, a localDiskArgs, reserved map[string]string) *verdict {
	v := &verdict{args: a, host: n.Host}
	if a.Type == zfsPool {
		v.findZFS(n)
	} else {
		v.findThin(n)
	}
	if v.exists || v.unfinished || len(v.refusals) > 0 {
		return v
	}
	for _, name := range a.Disks {
		v.take(n, name, reserved)
	}
	if len(v.refusals) == 0 {
		v.checkSizes()
	}
	return v
}

func (v *verdict) findZFS(n *nodeDisks) {
	name := v.args.Pool
	pool, imported := parseZpool(n.answers["pools"], name)
	if !imported {
		for _, d := range n.devices {
			if d.FS == "zfs_member" && d.Label == name && !strings.HasPrefix(d.Path, "/dev/zd") { // a guest's own pool is on a zvol
				v.refuse(fmt.Sprintf("%s belongs to a pool %s that is not imported", d.Path, name), "no other pool of this name",
					"zpool import", fmt.Sprintf("zpool import %s, with -f if the node was reinstalled; if the pool's data is not needed: zpool labelclear -f %s", name, d.Path))
			}
		}
		return
	}
	v.exists = true
	if raid := pool.raid(); raid != v.args.RAID {
		v.refuse("the pool exists, and its layout is "+raid, v.args.RAID, "zpool status "+name,
			"set the arguments \"raid\" and \"disks\" to match the pool, or use another pool name (pxrun never rebuilds a pool)")
	}
	if pool.state != "ONLINE" {
		v.find(finding.Failing, fmt.Sprintf("pool %s is %s (check: zpool status %s)", name, pool.state, name))
	}
	v.compareDisks(n, pool.devices, "zpool status "+name)
}

func (v *verdict) findThin(n *nodeDisks) {
	name := v.args.Pool
	var devices []string
	for _, pv := range n.rows("pvs", 4) {
		if pv[1] == name {
			devices = append(devices, pv[0])
		}
	}
	volumes := slices.DeleteFunc(n.rows("pools", 3), func(lv []string) bool { return lv[0] != name })
	d, found := n.Disk(v.args.Disks[0])
	switch {
	case len(devices) == 0:
	case slices.ContainsFunc(volumes, func(lv []string) bool { return lv[1] == name && strings.HasPrefix(lv[2], "t") }):
		v.exists = true
		v.compareDisks(n, devices, "pvs")
	case len(volumes) == 0 && found && slices.Equal(devices, []string{d.Path}) && len(n.users(d)) == 0:
		v.unfinished = true
	default:
		v.refuse(fmt.Sprintf("a volume group %s exists on %s, without a thin pool %s", name, strings.Join(devices, ", "), name),
			"no volume group of this name, or a volume group that contains the thin pool", "lvs "+name, "use another name")
	}
}

func (v *verdict) find(state finding.State, text string) {
	v.findings = append(v.findings, finding.Finding{Subject: v.args.gate(), Host: v.host, State: state, Text: text})
}

// compareDisks notes if an existing pool is on other disks than the task names, as it is after a disk was replaced.
func (v *verdict) compareDisks(n *nodeDisks, devices []string, look string) {
	same := len(devices) == len(v.args.Disks)
	for _, name := range v.args.Disks {
		d, found := n.Disk(name)
		same = same && found && slices.ContainsFunc(devices, func(device string) bool { return holds(d, device) })
	}
	if !same {
		v.find(finding.Overruled, fmt.Sprintf("pool %s is on %s, which differs from the disks in the task; pxrun does not change the pool (check: %s)",
			v.args.Pool, strings.Join(devices, ", "), look))
	}
}

// take adds a disk to those of a new pool, or refuses it.
func (v *verdict) take(n *nodeDisks, name string, reserved map[string]string) {
	const want = "an empty local disk"
	m := ceph.MatchDisk(n.Node, nil, "", name)
	d := m.Disk
	if d == nil {
		v.refuse(m.Saw, "the disk that the task names", m.Look, "correct the \"disks\" argument")
		return
	}
	if d.IsPartition() {
		v.refuse(fmt.Sprintf("%s is %s, which is not a whole disk", name, d.Path), want, "lsblk", "correct the \"disks\" argument")
		return
	}
	users, fix := n.users(d), "choose another disk, or stop using this disk first"
	if saw, ending := inuse.Describe(n.uses.OfDisk(d)); saw != "" {
		users, fix = append(users, saw), fix+": "+ending
	}
	for _, other := range slices.Sorted(maps.Keys(reserved)) {
		if on, ok := n.Device(other); ok && holds(d, on.Path) {
			users = append(users, "the site needs it for "+reserved[other])
		}
	}
	saw := fmt.Sprintf("%s (%s, %s): ", name, d.Path, d.Describe())
	switch {
	case slices.ContainsFunc(v.disks, func(other poolDisk) bool { return other.Path == d.Path }):
		v.refuse(saw+"the disk is listed twice", "each disk once", "ls -l "+blockdev.ByID, "remove one of the names")
	case len(users) > 0:
		v.refuse(saw+strings.Join(users, "; "), want, m.Look, fix)
	case m.Found != ceph.Free && v.args.Wipe[name] != d.Word():
		condition := blockdev.Outdated(v.args.Wipe[name]) + "if the data on the disk is not needed: "
		module.Offer(v.refuse(saw+m.Saw, want, m.Look, ""), permit.Map("wipe", name, d.Word()).After(condition))
	default:
		v.disks = append(v.disks, poolDisk{Disk: d, lasting: n.Names(d), name: name, wipe: m.Found != ceph.Free})
	}
}

// checkSizes refuses what would fail after the disks are wiped.
func (v *verdict) checkSizes() {
	if d := v.disks[0]; v.args.Type != zfsPool && d.Size < smallestThinDisk {
		v.refuse(fmt.Sprintf("the size of %s is %s", d.name, ceph.Bytes(d.Size)), "at least 3 GiB", "lsblk", "choose a larger disk")
	}
	width := len(v.disks)
	if v.args.RAID == "raid10" {
		width = 2
	}
	for vdev := range slices.Chunk(v.disks, width) {
		for _, d := range vdev {
			if first := vdev[0]; max(d.Size-first.Size, first.Size-d.Size) > sizeTolerance {
				v.refuse(fmt.Sprintf("the disk sizes differ: %s has %s, but %s has %s", first.name, ceph.Bytes(first.Size), d.name, ceph.Bytes(d.Size)),
					"disks of equal size in a mirror or RAIDZ", "lsblk -b", "choose disks of the same size")
			}
		}
	}
}

// zpool is an imported pool, without its logs, caches, spares and special devices.
type zpool struct {
	state   string
	vdevs   []string // "mirror", "raidz2", "disk" …
	devices []string
}

// parseZpool finds a pool in the output of zpool status. Each level of its devices is indented by two more spaces.
func parseZpool(status, name string) (zpool, bool) {
	_, text, found := strings.Cut("\n"+status, "\n  pool: "+name+"\n")
	_, text, _ = strings.Cut(text, "\nconfig:\n")
	var p zpool
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		switch {
		case p.state == "":
			if len(words) > 1 && words[0] == name {
				p.state = words[1]
			}
			continue
		case len(words) == 0 || !strings.HasPrefix(line, "\t  "):
			return p, found
		}
		kind, _, _ := strings.Cut(words[0], "-")
		if kind == "indirect" { // what remains of a removed device
			continue
		}
		group := reservedByZFS.MatchString(kind) || kind == "replacing"
		if !group {
			p.devices = append(p.devices, words[0])
		}
		if !group || kind == "replacing" || kind == "spare" {
			kind = "disk"
		}
		if !strings.HasPrefix(line, "\t   ") {
			p.vdevs = append(p.vdevs, kind)
		}
	}
	return p, found
}

// raid is the RAID level of a pool, or a description of a layout that has none. A RAIDZ pool may have been extended by more
// groups of its kind.
func (p zpool) raid() string {
	kinds := slices.Compact(slices.Clone(p.vdevs))
	switch {
	case len(kinds) == 0:
		return "unknown"
	case len(kinds) > 1 || kinds[0] == "disk" && len(p.vdevs) > 1:
		return "a stripe of " + strings.Join(p.vdevs, ", ")
	case kinds[0] == "disk":
		return "single"
	case kinds[0] == "mirror" && len(p.vdevs) > 1:
		return "raid10"
	case kinds[0] == "raidz1":
		return "raidz"
	}
	return kinds[0]
}
