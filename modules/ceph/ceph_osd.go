package ceph

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/blockdev"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
)

//go:embed ceph_osd.md
var osdDoc string

const byID = blockdev.ByID

// diskBlock is a disk of a task, where the inventory does not name it.
type diskBlock struct {
	Node      inventory.Refs `hcl:"node" doc:"The disk's node." example:"cluster.lab.pve1"`
	Device    string         `hcl:"device" doc:"The disk or partition, in /dev/disk/by-id." example:"\"/dev/disk/by-id/ata-A1\""`
	DBDevice  string         `hcl:"db_device,optional" doc:"A faster device for the database. OSDs may share it."`
	DBSize    float64        `hcl:"db_size,optional" min:"1" doc:"Database size in GiB (default: bluestore_block_db_size, or 10% of the OSD's disk)."`
	WALDevice string         `hcl:"wal_device,optional" doc:"A device for the write-ahead log."`
	WALSize   float64        `hcl:"wal_size,optional" min:"0.5" doc:"Log size in GiB (default: bluestore_block_wal_size, or 1% of the OSD's disk)."`
	Class     string         `hcl:"class,optional" doc:"The device class (default: detected by Ceph)."`
	Encrypted bool           `hcl:"encrypted,optional" doc:"Encrypt the OSD. The monitors store the key."`
	Wipe      string         `hcl:"wipe,optional" doc:"The plan's token that allows erasing this disk." example:"\"ext4-3f9a1c2e\""`
}

type osdArgs struct {
	Disks   []diskBlock   `hcl:"disk,block" doc:"A disk for an OSD (default: the inventory's disks)."`
	Ensure  string        `hcl:"ensure,optional" default:"present" oneof:"present absent replaced" doc:"Create or remove OSDs; \"replaced\" is for replace_osd."`
	IDs     []int         `hcl:"ids,optional" doc:"With \"absent\": the OSDs to remove." example:"[3]"`
	Cleanup bool          `hcl:"cleanup,optional" doc:"With \"absent\": also remove the LVM volumes, so that the disk can be reused."`
	KeyLoss bool          `hcl:"allow_key_loss,optional" doc:"Allow removing encrypted OSDs. Their keys stay in /etc/pve/priv/pxrun-keys."`
	Start   bool          `hcl:"start_stopped,optional" doc:"Also start OSDs that someone has stopped."`
	UpWait  time.Duration `hcl:"up_timeout,optional" default:"5m" min:"30s" doc:"How long a new OSD may take to come up."`
	Drain   time.Duration `hcl:"drain_timeout,optional" default:"12h" min:"1m" doc:"How long Ceph may take to move the data."`

	Device   string        `hcl:"device,optional" doc:"With \"replaced\": the new disk (default: the only empty one)."`
	Wipe     string        `hcl:"wipe,optional" doc:"With \"replaced\": the token that allows erasing the new disk."`
	DiskWait time.Duration `hcl:"disk_timeout,optional" default:"24h" min:"1m" doc:"With \"replaced\": how long to wait for the disk."`
}

const replaced = "replaced"

// Traits implements traits.Declarer.
func (*osdArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      5,
		Effects:   forecast.Ceph,
		DependsOn: setup(),
		Part:      traits.BeforeRestore,
	}
}

// Validate checks what can be checked without a node.
func (a *osdArgs) Validate() error {
	switch {
	case a.Ensure == replaced && (len(a.IDs) != 1 || len(a.Disks) > 0):
		return schema.At("ids", errors.New("specify exactly one OSD to replace, and no disk block"))
	case a.Ensure != replaced && a.Device+a.Wipe != "":
		return errors.New(`write the arguments "device" and "wipe" in a disk block`)
	case a.Device != "" && blockdev.CheckByID(a.Device) != nil:
		return schema.At("device", blockdev.CheckByID(a.Device))
	case a.Ensure == "absent" && len(a.IDs) == 0:
		return schema.At("ids", errors.New(`specify the OSDs to remove, for example ids = [3]`))
	case a.Ensure == "absent" && len(a.Disks) > 0:
		return schema.At("disk", errors.New("OSDs are removed by their ids, not by their disks"))
	case a.Ensure == "absent" && a.Start:
		return schema.At("start_stopped", errors.New(`start_stopped applies only when OSDs are created`))
	case a.Ensure == "present" && (len(a.IDs) > 0 || a.Cleanup):
		return schema.At("ids", errors.New(`the arguments "ids" and "cleanup" require ensure = "absent"`))
	case slices.ContainsFunc(a.IDs, func(id int) bool { return id < 0 }):
		return schema.At("ids", errors.New("an OSD ID must be 0 or greater"))
	}
	return checkDisks(a.Disks)
}

func checkDisks(disks []diskBlock) error {
	seen := map[string]bool{}
	var errs []error
	for i, d := range disks {
		at := fmt.Sprintf("disk[%d]", i)
		if len(d.Node) != 1 {
			errs = append(errs, schema.At(at+".node", errors.New("specify exactly one node for a disk")))
			continue
		}
		for name, path := range map[string]string{"device": d.Device, "db_device": d.DBDevice, "wal_device": d.WALDevice} {
			if err := blockdev.CheckName(path); path != "" && err != nil && !blockdev.IsKernelPartition(path) {
				errs = append(errs, schema.At(at+"."+name, err))
			}
		}
		if err := blockdev.CheckWipe(d.Wipe); err != nil {
			errs = append(errs, schema.At(at+".wipe", err))
		}
		if seen[d.Node[0]+d.Device] {
			errs = append(errs, schema.At(at+".device", fmt.Errorf("%s is listed twice for %s", d.Device, d.Node[0])))
		}
		seen[d.Node[0]+d.Device] = true
		if d.WALDevice != "" && d.WALDevice == d.DBDevice {
			errs = append(errs, schema.At(at+".wal_device", errors.New("the write-ahead log is stored with the database by default: omit wal_device")))
		}
		if d.Device == d.DBDevice || d.Device == d.WALDevice {
			errs = append(errs, schema.At(at+".device", errors.New("the database and log are stored on the OSD's "+
				"disk by default: do not repeat that disk in db_device or wal_device")))
		}
	}
	return errors.Join(errs...)
}

func cephOSD() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_osd", Summary: "Create OSDs on disks, or remove them", Doc: osdDoc, Scope: module.PerCluster,
	}, onWorld(func(ctx context.Context, t module.Target, w *world, args osdArgs) ([]module.Change, error) {
		if args.Ensure == replaced {
			return w.planExchange(ctx, t, args)
		}
		if args.Ensure == "absent" {
			changes := w.withoutOSDs(args)
			for _, id := range args.IDs {
				w.guardOSD(ctx, t, id)
			}
			return w.done(t, changes)
		}
		w.claimDisks(t, args.Disks)
		changes := w.osds(disksOf(t, args.Disks), osdWishes{upWait: args.UpWait, startStopped: args.Start}, nil)
		return w.doneIfOpen(ctx, t, changes, nil)
	}))
}

// disk is one that shall be an OSD.
type disk struct {
	host string
	diskBlock
}

// disksOf are the disks of the task, or else those that the inventory names, of the hosts in this run.
func disksOf(t module.Target, blocks []diskBlock) []disk {
	var out []disk
	hosts := hostsOf(t)
	for _, b := range blocks {
		if host := b.Node[0]; slices.Contains(hosts, host) || !slices.Contains(t.Cluster().Nodes, host) {
			out = append(out, disk{host: host, diskBlock: b})
		}
	}
	if len(blocks) > 0 {
		slices.SortStableFunc(out, func(a, b disk) int {
			return slices.Index(t.Cluster().Nodes, a.host) - slices.Index(t.Cluster().Nodes, b.host)
		})
		return out
	}
	return inventoryDisks(t, hosts...)
}

func inventoryDisks(t module.Target, hosts ...string) (out []disk) {
	for _, host := range hosts {
		h, _ := t.Site().Host(host)
		if h.Node == nil {
			continue
		}
		for _, o := range h.Node.OSDs {
			out = append(out, disk{host: host, diskBlock: diskBlock{Device: o.Device, DBDevice: o.DBDevice, WALDevice: o.WALDevice, Class: o.Class, Wipe: o.Wipe}})
		}
	}
	return out
}

// osdWishes are what the arguments say about all OSDs of a task.
type osdWishes struct {
	upWait       time.Duration
	startStopped bool
}

// osds plans an OSD on each disk that is not one yet. Those of a node are made one after the other, nodes beside each other.
func (w *world) osds(disks []disk, wishes osdWishes, n *networks) []module.Change {
	const gate = "create OSDs"
	if len(disks) == 0 {
		w.warn("", "no disks are specified in the inventory (osds = [...]) or in the task")
		return nil
	}
	if !w.answers(gate) {
		return nil
	}
	w.strays()
	w.outgrown()
	var creates, mends []module.Change
	disks = w.lasting(disks)
	data := w.dataDisks(disks)
	matched := map[int]bool{}
	for _, d := range disks {
		gate := fmt.Sprintf("create an OSD on %s", d.Device)
		if !w.need(d.host, gate) {
			continue
		}
		if err := blockdev.CheckByID(d.Device); err != nil {
			w.refuse(d.host, gate, err.Error(), "a path in "+byID, "ls -l "+byID, w.suggest(d.host, d.Device))
			continue
		}
		fsid := ""
		if w.Conf.Inited() {
			fsid = w.Conf.FSID
		}
		m := ceph.MatchDisk(w.local[d.host], w.Map, fsid, d.Device)
		if first := data[d.host+deviceOf(m)]; m.Disk != nil && first != d.Device {
			w.refuse(d.host, gate, fmt.Sprintf("this is the same disk as %s: %s", first, m.Disk.Path), "each disk listed only once", "ls -l "+byID,
				"remove one of the two entries for this disk")
			continue
		}
		switch {
		case m.Found == ceph.HasOSD:
			matched[m.OSD] = true
			mends = append(mends, w.planOSDFixes(d, m.OSD, wishes.startStopped)...)
		case m.HadOSD && w.isDown(m.OSD): // The site must stay usable until the new disk arrives.
			matched[m.OSD] = true
			w.find(d.host, fmt.Sprint("osd.", m.OSD), finding.Stopped, "%s; if the disk has failed or was replaced, run %s", m.Saw, ceph.ReplaceCommand(m.OSD))
		case (m.Found == ceph.Free || m.Found == ceph.Carries || m.Found == ceph.Cut) && !w.unused(d.host, gate, m.Disk):
		case m.Found == ceph.Carries && !w.apart(d.host, gate, m.Disk, disks):
		case m.Found == ceph.Free, mayWipe(m, d.Wipe):
			if c, ok := w.create(d, m, gate, wishes.upWait, n, data); ok {
				creates = append(creates, c)
			}
		default:
			w.refuseDisk(d, m, gate)
		}
	}
	if len(w.refusals) == 0 && len(w.errs) == 0 {
		w.reportLostOSDs(disks, matched)
	}
	return w.plan(append(creates, mends...))
}

func (w *world) isDown(id int) bool {
	o, _ := w.Map.OSD(id)
	return !o.Up
}

// lasting replaces the kernel's names by paths in /dev/disk/by-id. On a node with an OSD that no name leads to, the names may
// have shifted. There a disk without OSDs keeps the kernel's name, and is refused for it.
func (w *world) lasting(disks []disk) []disk {
	named, out := map[*ceph.Disk]bool{}, slices.Clone(disks)
	each := func(do func(host string, name *string, on *ceph.Disk)) {
		for i := range out {
			d := &out[i]
			for _, name := range []*string{&d.Device, &d.DBDevice, &d.WALDevice} {
				if n := w.local[d.host]; n != nil && *name != "" {
					if on, ok := n.Device(*name); ok {
						do(d.host, name, on)
					}
				}
			}
		}
	}
	each(func(_ string, _ *string, on *ceph.Disk) { named[on] = true })
	each(func(host string, name *string, on *ceph.Disk) {
		n, shifted := w.local[host], false
		for i := range n.Disks {
			shifted = shifted || hasUnnamedOSD(n, &n.Disks[i], named)
		}
		unstable := blockdev.IsKernelName(*name) || blockdev.IsKernelPartition(*name)
		if names := n.Names(on); unstable && len(names) > 0 && (!shifted || len(n.OSDsOn(on)) > 0) {
			w.warn(host, "%s", blockdev.Unstable(*name, names))
			*name = names[0]
		}
	})
	return out
}

// unused refuses a disk that is needed although it does not look busy. No permission to wipe overrides that.
func (w *world) unused(host, gate string, d *ceph.Disk) bool {
	h, err := w.uses[host]()
	if err != nil {
		w.fail(err)
		return false
	}
	saw, fix := inuse.Describe(h.OfDisk(d))
	if group := h.SpanningGroup(d); saw == "" && group != "" && d.IsPartition() {
		saw = "the disk belongs to the volume group " + group + ", which has other devices"
		fix = fmt.Sprintf("pvmove %s; vgreduce %s %[1]s", d.Path, group)
	}
	if saw != "" {
		w.refuse(host, gate, fmt.Sprintf("%s (%s): %s", d.Path, d.Describe(), saw), "a disk that is not in use",
			"lsblk -f "+d.Path, "specify another disk, or stop using this disk first: "+fix)
	}
	return saw == ""
}

// mayWipe reports whether a permission is for what lies on the disk now. OSDs and databases of this cluster, and what cannot be
// told, are not to be had by any.
func mayWipe(m ceph.Match, word string) bool {
	return (m.Found == ceph.Carries || m.Found == ceph.Cut) && word == m.Disk.Word() && len(m.Disk.Busy()) == 0
}

// permission is the word to write, after what the runbook has for another state of the disk.
func permission(m ceph.Match, given string) permit.Permission {
	condition := blockdev.Outdated(given) + "if you do not need the data on the disk: "
	return permit.Set("wipe", m.Disk.Word()).After(condition).Then(" for this disk")
}

// dataDisks are the names under which disks are to be OSDs, by node and device. A disk can have several names.
func (w *world) dataDisks(disks []disk) map[string]string {
	out := map[string]string{}
	for _, d := range disks {
		n := w.local[d.host]
		if n == nil {
			continue // refused by need
		}
		if on, ok := n.Device(d.Device); ok && out[d.host+on.Path] == "" {
			out[d.host+on.Path] = d.Device
		}
	}
	return out
}

func deviceOf(m ceph.Match) string {
	if m.Disk == nil {
		return ""
	}
	return m.Disk.Path
}

// suggest names a disk the lasting way.
func (w *world) suggest(host, device string) string {
	n := w.local[host]
	if d, ok := n.Device(device); ok && len(n.Names(d)) > 0 {
		return "this device is currently " + n.Names(d)[0]
	}
	return ""
}

// refuseDisk says why a disk is left alone.
func (w *world) refuseDisk(d disk, m ceph.Match, gate string) {
	want, fix := "an empty disk, or a disk with an OSD of this cluster", ""
	var override permit.Permission
	switch m.Found {
	case ceph.Carries:
		if busy := m.Disk.Busy(); len(busy) > 0 {
			fix = "stop using the disk first: " + strings.Join(busy, "; ")
		} else {
			override = permission(m, d.Wipe)
		}
	case ceph.Missing:
		want = "the disk that the runbook specifies"
		fix = "if the disk was replaced, write the new disk's name into the site"
		if m.HadOSD {
			fix = "if the disk has failed or was replaced, run " + ceph.ReplaceCommand(m.OSD)
		}
	case ceph.NoPartition:
		want, fix = "the partition that the runbook specifies", "create the partition first, for example with sgdisk --new, or specify another partition"
	case ceph.Swapped:
		want = "the disk that Ceph has recorded for the OSD"
		fix = "find out which disk this is; a replacement disk needs a new OSD"
	case ceph.Cut:
		want = "a complete OSD, or an empty disk"
		fix = fmt.Sprintf("wait if pveceph osd create is still running. Otherwise: systemctl start ceph-osd@%d; if it does not come up: "+
			"ceph osd purge %[1]d --yes-i-really-mean-it, and %s", m.OSD, permission(m, d.Wipe))
	case ceph.Serves:
		want, fix = "a disk that no OSD of this cluster needs", "specify another disk"
	case ceph.Unmatched, ceph.Free, ceph.HasOSD:
	}
	saw := m.Saw
	if m.Disk != nil {
		saw = fmt.Sprintf("%s (%s): %s", m.Disk.Path, m.Disk.Describe(), saw)
	}
	refusal := w.refuse(d.host, gate, saw, want, m.Look, fix)
	module.Offer(refusal, override)
}

// strays tells of OSDs that are allocated and belong to no host: what creations that failed leave behind.
func (w *world) strays() {
	if w.Map == nil {
		return
	}
	for _, o := range w.Map.OSDs {
		if o.Host == "" && !o.Up {
			w.warn("", "osd.%d is allocated but belongs to no host: its creation was interrupted, "+
				"or is in progress (check: ceph osd tree; to remove the OSD, run: ceph osd purge %d)", o.ID, o.ID)
		}
	}
}
