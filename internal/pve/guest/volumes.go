package guest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	pvestorage "github.com/pxrun/pxrun/internal/pve/storage"
)

// copyable are the types of local storages whose volumes Proxmox VE can copy to another node (reference §6.2).
var copyable = []string{"dir", "btrfs", "zfspool", "lvmthin", "lvm"}

// ownerForm takes the owner out of the name of a volume.
var ownerForm = lazy.Compile(`^(?:vm|base|subvol|basevol)-(\d+)-`)

// cloneForm matches a volume whose ID starts with the image that it is based on.
var cloneForm = lazy.Compile(`:(?:\d+/)?base(?:vol)?-\d+-[^/]+/`)

// volumes looks at everything that the guest keeps data on.
func (d *decision) volumes() {
	for _, v := range d.g.Volumes {
		first := len(d.m.Reasons)
		switch {
		case v.Declared && strings.HasPrefix(v.File, "/"):
		case v.Storage == "" && v.CDROM, v.File == "cdrom":
			d.no(LocalMedium, v.place()+" is the node's physical CD drive", "no medium", d.show(), d.eject(v))
		case v.Storage == "":
			d.no(LocalPath, fmt.Sprintf("%s is the local path %s", v.place(), v.File), "a storage volume", d.show(),
				"set shared=1 on "+v.Key+", but only if all nodes have the same data at this path")
		default:
			d.stored(v)
		}
		if len(d.m.Reasons) > first && v.Ejectable() {
			d.m.Reasons[first].Drive = v.Key
		}
	}
	for _, v := range d.m.Copied {
		if d.replicated(v) {
			d.m.Disk += v.Size / 100 // only what has changed
			continue
		}
		d.m.Disk += v.Size
		d.m.New = append(d.m.New, v)
	}
}

// place names where a config refers to a volume.
func (v Volume) place() string {
	if v.Detached {
		return v.Key + " of snapshot " + v.Snapshot
	}
	return v.Key
}

// Ejectable reports whether the volume is a medium in a CD drive, and no snapshot refers to it.
func (v Volume) Ejectable() bool {
	isMedium := (v.CDROM && !v.CloudInit) || v.File == "cdrom"
	return isMedium && v.Snapshot == ""
}

// EjectAdvice says how to empty a CD drive. The command is last, so that it can be copied.
func (g Guest) EjectAdvice(drives ...string) string {
	return "eject the medium; on " + g.Node + ": " + g.ejectCommand(drives...)
}

func (g Guest) ejectCommand(drives ...string) string {
	words := []string{"qm set", strconv.Itoa(g.ID)}
	for _, drive := range drives {
		words = append(words, "--"+drive, "none,media=cdrom")
	}
	return strings.Join(words, " ")
}

// eject says how to get rid of a local medium.
func (d *decision) eject(v Volume) string {
	var steps []string
	if !v.Detached {
		steps = append(steps, d.g.ejectCommand(v.Key))
	}
	if v.Snapshot != "" {
		steps = append(steps, "remove the snapshots that refer to the medium, starting with "+v.Snapshot)
	}
	return strings.Join(steps, ", and ")
}

// replicated reports whether a job copies a local volume to the target.
func (d *decision) replicated(v Volume) bool {
	s, _ := d.section(v.Storage)
	return v.Replicate && !v.CDROM && s.Type == "zfspool" &&
		slices.ContainsFunc(d.g.Jobs, func(j Job) bool { return j.Target == d.to && j.Removing == "" })
}

// stored looks at a volume of a storage.
func (d *decision) stored(v Volume) {
	content := "images"
	if d.g.Kind == CT {
		content = "rootdir"
	} else if v.Key == "vmstate" {
		content = "vm-state"
	}
	from, ok := d.usable(v.Storage, d.g.Node, v.File)
	if !ok {
		return
	}
	if v.CDROM && !v.CloudInit {
		if !d.shared(from) {
			d.no(LocalMedium, fmt.Sprintf("%s contains %s, which exists only on %s", v.place(), v.File, d.g.Node),
				"an empty drive, or an image on a shared storage", d.show(),
				d.eject(v))
		} else if to, ok := d.usable(v.Storage, d.to, v.File); ok && strings.Contains(v.File, ":iso/") {
			d.checkContent(v, to, "iso")
		}
		return
	}
	shared := d.shared(from)
	name := v.Storage
	if !shared || d.o.Storages[v.Storage] != "" {
		name = d.o.storage(v.Storage)
	}
	to, ok := d.usable(name, d.to, v.File)
	if !ok {
		return
	}
	d.checkContent(v, to, content)
	if shared {
		return
	}
	if name == v.Storage {
		d.checkLeftover(v)
	}
	d.local(v, from)
}

// checkContent applies to every volume, also to an unused one (qemu-server 9.2.6, QemuMigrate.pm, target_storage_check_available).
// Proxmox VE makes this check before it stops a container, so it can be left to judge a content type that pxrun does not know.
func (d *decision) checkContent(v Volume, to config.Section, content string) {
	switch held := d.content(to); {
	case !pvestorage.Lacks(held, content):
	case pvestorage.UnknownContent(held) == "":
		d.no(StorageContent, fmt.Sprintf("storage %s does not allow the content type %s, which %s (%s) needs", to.ID, pvestorage.Generic(content), v.File, v.place()),
			"a storage that allows this content type", "cat /etc/pve/storage.cfg", "set another target_storage")
	default:
		d.note(StorageContent, fmt.Sprintf("pxrun does not know whether the content type %s of storage %s includes %s", pvestorage.UnknownContent(held), to.ID, v.File))
	}
}

// usable finds a storage that may be used on a node.
func (d *decision) usable(name, node, volume string) (config.Section, bool) {
	look := "cat /etc/pve/storage.cfg"
	s, there := d.section(name)
	switch {
	case !there:
		d.no(StorageMissing, fmt.Sprintf("storage %s of %s does not exist", name, volume), "a storage of that name", look, "set target_storage")
	case s.Is("disable"):
		d.no(StorageMissing, fmt.Sprintf("storage %s of %s is disabled", name, volume), "an enabled storage", look, "set target_storage")
	case !d.there(s, node):
		d.no(StorageMissing, fmt.Sprintf("storage %s of %s is not available on %s", name, volume, node),
			"a storage that is available on both nodes", look,
			"set target_storage").orElsewhere()
	default:
		return s, true
	}
	return s, false
}

// local looks at a volume that only its node has: whether it can be copied (qemu-server 9.2.6, QemuMigrate.pm, scan_local_volumes).
func (d *decision) local(v Volume, from config.Section) {
	carries := from.Type == "zfspool" || from.Type == "btrfs" || v.Format == "qcow2" && !from.Is("snapshot-as-volume-chain")
	live := d.running && d.g.Kind == VM
	switch {
	case !slices.Contains(copyable, from.Type):
		d.no(StorageKind, fmt.Sprintf("%s is on storage %s of type %s, whose volumes cannot be copied", v.File, v.Storage, from.Type), "a shared storage",
			"cat /etc/pve/storage.cfg", "move the disk first with a move_disk task")
		return
	case cloneForm.MatchString(v.File):
		d.no(HasClones, v.File+" is a linked clone on a local storage", "a full copy", d.show(), "move the disk to another storage first with a move_disk task")
	case v.CloudInit, v.Key == "vmstate": // these have no snapshots of their own
	case v.Snapshot != "" && live && !d.replicated(v):
		d.no(HasSnapshot, fmt.Sprintf("%s has the snapshot %s, which cannot be migrated while the VM runs", v.File, v.Snapshot), "no snapshots",
			fmt.Sprintf("qm listsnapshot %d", d.g.ID), "remove the snapshot, or stop the VM")
	case v.Snapshot != "" && !carries:
		d.no(HasSnapshot, fmt.Sprintf("%s has the snapshot %s, which storage %s cannot transfer", v.File, v.Snapshot, v.Storage), "no snapshots",
			fmt.Sprintf("%s listsnapshot %d", d.g.Kind.Tool(), d.g.ID), "remove the snapshot")
	case strings.HasPrefix(v.Name(), "base-") && d.hasClones(v):
		d.no(HasClones, "disks of other guests are based on "+v.File, "no linked clones", "grep -r "+v.Name()+" /etc/pve/nodes",
			"replace the linked clones with full clones first")
	}
	if owner := ownerForm.FindStringSubmatch(v.Name()); owner != nil && owner[1] != strconv.Itoa(d.g.ID) {
		d.no(ForeignVolume, fmt.Sprintf("%s belongs to guest %s", v.File, owner[1]), "only volumes that the guest owns", d.show(), "")
	}
	mirrored := live && !v.Unused && !v.Detached
	copiedByHA := d.g.ByHA() && !d.replicated(v)
	if !d.o.LocalDisks && !v.CloudInit && (mirrored || copiedByHA) {
		d.no(LocalDisk, fmt.Sprintf("%s (%s) is on the local storage %s", v.File, FormatBytes(v.Size), v.Storage),
			"permission to copy the disk over the network", d.show(), "").Override = permit.Set("with_local_disks", true)
	}
	sentAsStream := !mirrored || v.CloudInit || v.Key == "tpmstate0" || d.replicated(v)
	if from.Type == "zfspool" && sentAsStream {
		d.checkEncryption(v, from.Values["pool"])
	}
	d.m.Copied = append(d.m.Copied, v)
}

// hasClones reports whether another guest's volume is based on this one.
func (d *decision) hasClones(base Volume) bool {
	for _, g := range d.s.Guests {
		for _, v := range g.Volumes {
			if v.Storage == base.Storage && v.File != base.File && strings.Contains(v.File, base.Name()) {
				return true
			}
		}
	}
	return false
}

func (d *decision) replication() {
	if len(d.g.Jobs) == 0 {
		return
	}
	look := "cat /etc/pve/replication.cfg"
	for _, j := range d.g.Jobs {
		if j.Target != d.to {
			continue
		}
		d.syncs(j)
		if j.Removing != "" {
			d.no(JobRemoved, "its replication job "+j.ID+" is about to be removed", "no pending removal of the job", look, "wait until pvescheduler has removed the job")
		}
	}
	to := slices.ContainsFunc(d.g.Jobs, func(j Job) bool { return j.Target == d.to })
	if !to && d.running && d.g.Kind == VM {
		targets := lists.Map(d.g.Jobs, func(j Job) string { return j.Target })
		d.no(NotReplicated, "it is replicated to "+strings.Join(targets, ", ")+", not to "+d.to, "a node to which the guest is replicated", look,
			"choose one of the replication targets")
	}
}

// syncs looks at the job that the migration runs first, even if it is disabled (reference §10).
func (d *decision) syncs(j Job) {
	if j.Removing == "" && !slices.ContainsFunc(d.g.Volumes, d.replicated) {
		d.no(JobFails, "its migration runs replication job "+j.ID+", which fails because the guest has no volume on ZFS",
			"a replication job that has volumes, or no replication job", d.show(), "pvesr delete "+j.ID)
		return
	}
	for _, v := range d.g.Volumes {
		s, known := d.section(v.Storage)
		onZFS := s.Type == "zfspool"
		switch {
		case !v.Replicate, v.CDROM, known && d.shared(s):
		case v.Storage == "" && v.Declared, known && !onZFS:
			d.no(JobFails, fmt.Sprintf("its migration runs replication job %s, which cannot copy %s", j.ID, v.File),
				"local volumes on ZFS", d.show(), "set replicate=0 on "+v.Key+", or move or remove the disk")
		case onZFS && d.o.storage(v.Storage) != v.Storage:
			d.note(NotReplicated, fmt.Sprintf("%s stays on storage %s, where its replica is", v.File, v.Storage))
		}
	}
}

// hardware compares the nodes: what Proxmox VE finds out only when the machine does not start on the target.
func (d *decision) hardware() {
	to := d.s.Nodes[d.to]
	if to == nil {
		return // it was not asked
	}
	if to.Err != nil {
		d.no(StateUnknown, to.Err.Error(), "the hardware details of "+d.to, "ssh "+d.to, "")
		return
	}
	d.bridges(to)
	capacity := max(to.Memory-to.Kept, d.o.Allowance)
	if free := capacity - d.committed(d.to) - d.o.Promised; d.g.Memory > free && !d.o.Overcommit {
		d.no(MemoryShort, fmt.Sprintf("%s has only %s of its %s of memory available, and the guest needs %s more", d.to, FormatBytes(max(free, 0)), FormatBytes(capacity),
			FormatBytes(d.g.Memory-max(free, 0))),
			"enough free memory for the guest: "+FormatBytes(d.g.Memory), "pvesh get /cluster/resources --type vm",
			"free up memory on the target").orElsewhere().Override = permit.Set("overcommit", true)
	}
	from := d.s.Nodes[d.g.Node]
	d.machine(from, to)
	d.checkPrivateBridges(from, to)
	if d.g.Kind != VM || from == nil || from.Err != nil {
		return
	}
	if why := d.s.TooOld(d.g, d.versions(d.g.Node, from), d.versions(d.to, to)); why != "" {
		r := Older(d.g, fmt.Sprintf("%s runs an older version than %s: %s", d.to, d.g.Node, why))
		d.no(r.Code, r.Saw, r.Want, r.Look, r.Fix)
	}
	if why := d.processor(from, to); why != "" {
		d.no(CPUDiffers, why, "a compatible CPU", d.show()+"; lscpu", "choose another target, or set a generic CPU type and restart the VM")
	} else if from.Vendor != to.Vendor {
		d.note(CPUDiffers, fmt.Sprintf("%s has CPUs of another vendor: some VMs hang after such a migration", d.to))
	} else if namedModel(d.g.CPU) {
		if flag := lostFlag(from, to); flag != "" {
			d.note(CPUDiffers, fmt.Sprintf("%s lacks CPU flags such as %s: the migration fails if the type %s needs one", d.to, flag, d.g.CPU))
		}
	}
}

func (d *decision) bridges(to *Node) {
	for _, bridge := range d.g.Bridges {
		if !slices.Contains(to.Interfaces, bridge) {
			d.no(BridgeMissing, fmt.Sprintf("%s has no bridge %s", d.to, bridge), "all bridges that the guest's network devices use",
				"ip link show "+bridge,
				"create the bridge").orElsewhere().MayPass = to.mayConfigure(bridge)
		}
	}
}

// mayConfigure reports whether a missing interface may only be down.
func (n *Node) mayConfigure(name string) bool {
	return len(n.Configured) == 0 || slices.Contains(n.Configured, name)
}

// namedModel reports whether a CPU type is a vendor's model or a custom one. Their flags are not known here.
func namedModel(cpu string) bool {
	portable := func(prefix string) bool { return strings.HasPrefix(cpu, prefix) }
	return cpu != "" && !slices.ContainsFunc([]string{"host", "max", "x86-64-v", "kvm", "qemu"}, portable)
}

// levels are the flags that the portable processors x86-64-v2 to v4 need beside the basic ones.
var levels = map[string][]string{
	"x86-64-v2": {"cx16", "lahf_lm", "popcnt", "sse4_1", "sse4_2", "ssse3"},
	"x86-64-v3": {"avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "abm", "movbe", "xsave"},
	"x86-64-v4": {"avx512f", "avx512bw", "avx512cd", "avx512dq", "avx512vl"},
}

// processor is why the target cannot run the machine's processor; "" if it can, as far as can be told.
func (d *decision) processor(from, to *Node) string {
	switch cpu := d.g.CPU; {
	case cpu == "host" || cpu == "max":
		if !sameDesign(from, to) {
			return fmt.Sprintf("the VM uses the host CPU (cpu: %s), but %s has %q and %s has %q", cpu, d.to, to.Model, d.g.Node, from.Model)
		}
		if flag := lostFlag(from, to); flag != "" {
			return fmt.Sprintf("the VM uses the host CPU (cpu: %s), but %s does not have the CPU flag %s", cpu, d.to, flag)
		}
	case strings.HasPrefix(cpu, "x86-64-v") && to.Arch == ARM:
		if !d.g.Emulated {
			return fmt.Sprintf("%s is an arm64 node, and arm64 has no CPU type %s", d.to, cpu)
		}
	case strings.HasPrefix(cpu, "x86-64-v"):
		for _, level := range []string{"x86-64-v2", "x86-64-v3", "x86-64-v4"} {
			for _, flag := range levels[level] {
				if !to.Flags[flag] {
					return fmt.Sprintf("%s does not have the CPU flag %s, which %s requires", d.to, flag, cpu)
				}
			}
			if strings.HasPrefix(cpu, level) {
				break
			}
		}
		if cpu != "x86-64-v2" && !to.Flags["aes"] {
			return d.to + " does not have the CPU flag aes, required by " + cpu
		}
	case namedModel(cpu) && from.Vendor != to.Vendor:
		return fmt.Sprintf("the VM has the CPU type %s, and the nodes have different CPU vendors: %s and %s", cpu, from.Vendor, to.Vendor)
	}
	return ""
}
