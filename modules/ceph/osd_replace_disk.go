package ceph

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file chooses the disk and the settings of the OSD that replaces another.

// smallestShare is the part of the old disk's size that a disk needs if nobody has named it. It keeps SD cards and the like out.
const smallestShare = 0.9

func (x *exchange) node() *ceph.Node { return x.local[x.record.Node] }

func (x *exchange) match(device string) ceph.Match {
	return ceph.MatchDisk(x.node(), x.Map, x.Conf.FSID, device)
}

func (x *exchange) sameDisk(a, b string) bool {
	first, found := x.node().Device(a)
	second, _ := x.node().Device(b)
	return a == b || found && first == second
}

func (x *exchange) declarationOf(device string) (declaredDisk, bool) {
	return lists.Find(x.declared, func(d declaredDisk) bool { return x.sameDisk(d.Device, device) })
}

// chooseDisk takes the disk that the task names, or that an earlier run has chosen. Otherwise it takes the node's only
// empty disk. Disks that the site declares come first.
func (x *exchange) chooseDisk() {
	chosen := &x.record.New.Device
	if x.match(*chosen).Found == ceph.Missing {
		*chosen = ""
	}
	if *chosen = cmp.Or(x.args.Device, *chosen); *chosen != "" {
		return
	}
	empty := x.emptyAmong(lists.Map(x.declared, func(d declaredDisk) string { return d.Device }))
	if len(empty) == 0 {
		empty = x.emptyAmong(x.largeDisks())
	}
	_, oldIsThere := x.node().DiskOf(x.id, "block")
	switch {
	case len(empty) == 1:
		*chosen = empty[0]
	case len(empty) > 1:
		refusal := x.refuse(x.record.Node, x.gate, "the node has several empty disks: "+strings.Join(empty, ", "), "one new disk", "lsblk -o +MODEL,SERIAL", "")
		module.Offer(refusal, permit.Set("device", empty[0]).Then(", or name one of the other disks"))
	case x.exists && !oldIsThere:
		x.refuseDisks(x.withData) // one of them has probably taken its place
	}
}

// largeDisks names the whole disks that are large enough, and that the site does not reserve for databases or logs.
func (x *exchange) largeDisks() (names []string) {
	n := x.node()
	for i := range n.Disks {
		d := &n.Disks[i]
		reserved := func(b declaredDisk) bool { return x.sameDisk(d.Path, b.DBDevice) || x.sameDisk(d.Path, b.WALDevice) }
		large := float64(d.Size) > smallestShare*float64(x.old.Size)
		if all := n.Names(d); d.Type == "disk" && large && len(all) > 0 && !slices.ContainsFunc(x.declared, reserved) {
			names = append(names, all[0])
		}
	}
	return names
}

// emptyAmong returns the unused disks that are empty or may be wiped, and notes the unused disks that have data.
func (x *exchange) emptyAmong(names []string) (empty []string) {
	uses, err := x.uses[x.record.Node]()
	if err != nil {
		x.fail(err)
		return nil
	}
	for _, name := range names {
		switch m := x.match(name); {
		case m.Disk == nil || len(m.Disk.Busy()) > 0 || len(uses.OfDisk(m.Disk)) > 0:
		case m.Found == ceph.Free || mayWipe(m, x.args.Wipe):
			empty = append(empty, name)
		case m.Found == ceph.Carries:
			x.withData = lists.AppendNew(x.withData, name)
		}
	}
	return empty
}

func (x *exchange) refuseDisks(withData []string) {
	for _, name := range withData {
		m := x.match(name)
		refusal := x.refuse(x.record.Node, x.gate, fmt.Sprintf("%s (%s) is not empty: %s", name, m.Disk.Describe(), m.Saw),
			"an empty disk", m.Look, "insert an empty disk")
		module.Offer(refusal, permission(m, x.args.Wipe))
	}
}

// oldName finds the old disk among those that the site declares. A name that leads nowhere is the old disk's, if it
// has that disk's serial number or is the only such name.
func (x *exchange) oldName() string {
	var missing []string
	for _, d := range x.declared {
		m := x.match(d.Device)
		if m.OSD == x.id && (m.Found == ceph.HasOSD || m.HadOSD) {
			return d.Device
		}
		if m.Found == ceph.Missing && d.Device != x.args.Device {
			missing = append(missing, d.Device)
		}
	}
	if _, there := x.node().DiskOf(x.id, "block"); there || len(missing) != 1 {
		return ""
	}
	return missing[0]
}

// copySettings gives the new OSD the settings of the old one. What the site declares takes precedence.
func (x *exchange) copySettings(ctx context.Context, t module.Target) error {
	if x.old.DBSize+x.old.WALSize > 0 {
		if err := x.listVolumes(ctx, t); err != nil {
			return err
		}
	}
	x.record.Declared = x.oldName()
	device := x.record.New.Device
	site, declared := x.declarationOf(device)
	if !declared {
		site, _ = x.declarationOf(x.record.Declared)
	}
	x.record.New = diskBlock{
		Device: device, Class: cmp.Or(site.Class, x.old.Class), Encrypted: site.Encrypted || x.Encrypted(x.old),
		DBDevice:  x.sideDevice("db", site.DBDevice, x.old.DBSize),
		WALDevice: x.sideDevice("wal", site.WALDevice, x.old.WALSize),
		DBSize:    cmp.Or(site.DBSize, sideSize(x.old.DBSize)), WALSize: cmp.Or(site.WALSize, sideSize(x.old.WALSize)),
	}
	return nil
}

// listVolumes asks ceph-volume for the old OSD's volumes. After a boot without the OSD's disk, its folder no longer links to them.
func (x *exchange) listVolumes(ctx context.Context, t module.Target) error {
	list := transport.Command{Argv: []string{"ceph-volume", "lvm", "list", "--format", "json"}, Timeout: quickTimeout}
	r, err := members.Exec(ctx, t, x.record.Node, list)
	if err != nil {
		return fmt.Errorf("%s: ceph-volume lvm list: %s", x.record.Node, said(err))
	}
	volumes, err := ceph.ParseVolumes(r.Stdout)
	x.node().Volumes = append(x.node().Volumes, volumes...)
	return err
}

// sideDevice returns the device for the "db" or the "wal". size is that of the old OSD's volume, or 0.
func (x *exchange) sideDevice(part, declared string, size int64) string {
	device := declared
	if on, found := x.node().DiskOf(x.id, "block."+part); found {
		device = cmp.Or(device, cmp.Or(x.node().Names(on)...), on.Path)
		if !x.mayHoldLastCopy() {
			x.promised[on] -= side{size: size}.taken() // the removal comes first, and frees the old volume
		}
	}
	if device == "" && size > 0 {
		x.refuse(x.record.Node, x.gate, "the OSD's "+part+"_device is gone", "a device for the new OSD's block."+part,
			"ceph osd metadata "+strconv.Itoa(x.id), "declare a new "+part+"_device for this disk in the site")
	}
	return device
}

// sideSize converts bytes to GiB. It returns 0, for the default, where pveceph could refuse the size as too small.
func sideSize(size int64) float64 {
	if size < gib {
		return 0
	}
	return float64(size) / gib
}

// planCreation checks the chosen disk as a ceph_osd task does.
func (x *exchange) planCreation() {
	d := disk{host: x.record.Node, diskBlock: x.record.New}
	d.Wipe = x.args.Wipe
	m := x.match(d.Device)
	if m.Found == ceph.Missing {
		return
	}
	x.ready = true
	x.inPlace = x.exists && m.Found == ceph.HasOSD && m.OSD == x.id
	switch {
	case m.Found == ceph.HasOSD && !x.inPlace:
		d.Class = "" // it may be an OSD that the site has created
		x.creation = x.planOSDFixes(d, m.OSD, true)
	case !x.inPlace && m.Found != ceph.Free && !mayWipe(m, d.Wipe):
		x.refuseDisk(d, m, x.gate)
	case x.inPlace || x.unused(d.host, x.gate, m.Disk):
		if c, ok := x.create(d, m, x.gate, x.args.UpWait, nil, nil); ok && !x.inPlace {
			x.creation = []module.Change{c}
		}
	}
}

// describeOld names the model and the serial number. Ceph remembers them for a disk that no longer responds.
func (x *exchange) describeOld() string {
	if d, found := x.node().DiskOf(x.id, "block"); found && d.Serial != "" && x.exists {
		return d.Describe()
	}
	return x.old.DescribeDisk()
}

func (x *exchange) describeNew() string { return cmp.Or(x.record.New.Device, "the new disk") }

// settings are those of the new OSD, for the plan.
func (x *exchange) settings() map[string]any {
	d := x.record.New
	shown := map[string]any{"class": d.Class, "encrypted": d.Encrypted}
	if d.DBDevice != "" {
		shown["database"] = d.DBDevice
	}
	if d.WALDevice != "" {
		shown["log"] = d.WALDevice
	}
	return shown
}
