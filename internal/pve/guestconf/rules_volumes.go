package guestconf

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

var (
	vmDisks  = strings.ReplaceAll(diskkey.VM, "|", " ")
	ctDisks  = strings.ReplaceAll(diskkey.Container, "|", " ")
	allDisks = vmDisks + " " + ctDisks
)

// blockStorages keep no files, and foreignStorages have only the volumes that another system gives them.
const (
	blockStorages   = "lvm lvmthin zfspool zfs rbd"
	foreignStorages = "iscsi iscsidirect nvmeof"
)

var diskRules = []rule{
	{atWrite, "sata ide virtio", "remove the property, or use a slot such as scsi0", func(s *subject) string {
		name := properties{"sata": "iothread", "ide": "iothread", "virtio": "ssd"}[family(s.key)]
		return say(s.p[name] != "", "%s cannot have %s", s.key, name)
	}},
	{atWrite, vmDisks, "correct the limits", func(s *subject) string {
		set := func(name string) bool { return strings.Trim(s.p[name], "0.") != "" }
		for _, name := range sorted(s.p) {
			base, _ := strings.CutSuffix(name, "_length")
			if base == name && strings.HasPrefix(name, "mbps") {
				base = strings.TrimSuffix(name, "_max")
			} else if strings.HasPrefix(base, "bps") {
				base = "m" + base
			}
			if total, _, _ := strings.Cut(name, "_"); set(name) && oneOf(name, "mbps_rd mbps_wr iops_rd iops_wr") && set(total) {
				return fmt.Sprintf("%s cannot have both %s and %s", s.key, total, name)
			} else if set(name) && !set(base) {
				return fmt.Sprintf("%s of %s needs %s", name, s.key, base)
			}
		}
		return ""
	}},
	{atStart, vmDisks, "remove the \"aio\" option, or set \"cache\" to \"none\"", func(s *subject) string {
		cached := oneOf(s.p["cache"], "writeback writethrough unsafe") && !oneOf(s.storage().Type, "rbd zfs iscsidirect")
		return say(s.p["aio"] == "native" && cached, "aio=native of %s does not work with cache=%s", s.key, s.p["cache"])
	}},
	{atWrite, vmDisks, "remove the \"format\" argument, or use a file-based storage", func(s *subject) string {
		st, format := s.storage(), cmp.Or(s.p["format"], "raw")
		chained := format == "qcow2" && st.Is("snapshot-as-volume-chain")
		// An import takes the storage's own format instead.
		return say(s.allocates() && s.p["import-from"] == "" && format != "raw" && !chained && oneOf(st.Type, blockStorages),
			"storage %s (%s) cannot store %s as %s", st.ID, st.Type, s.key, format)
	}},
	{atWrite, vmDisks, "add \"images\" to the content types of that storage, or put the appliance on a storage that allows images", func(s *subject) string {
		st := s.host.Storage(storageOf(s.p["import-from"]))
		s.ofSetup = true
		return say(strings.Contains(s.p["import-from"], ".ova/") && st.ID != "" && storage.Rejects(st, "images"),
			"the appliance for %s is unpacked on storage %s, which does not allow the content type \"images\"", s.key, st.ID)
	}},
	{atWrite, vmDisks, "correct the image argument", func(s *subject) string {
		image := s.p["import-from"]
		return say(isCloudInit(image) || path.IsAbs(image) && !s.host.Fetches(image) && s.missing(image) || s.absent(image),
			"there is no disk %s to copy into %s", image, s.key)
	}},
	{atWrite, vmDisks, "use the node that the source VM is on", func(s *subject) string {
		const elsewhere = `! test -e "/etc/pve/qemu-server/$1.conf" && ls /etc/pve/nodes/*/qemu-server/"$1".conf`
		m := ownedDisk.FindStringSubmatch(s.p["import-from"])
		return say(m != nil && !path.IsAbs(s.p["import-from"]) && s.holds(elsewhere, m[1]),
			"the image for %s is a disk of a VM on another node", s.key)
	}},
	{atWrite, vmDisks, "put an ISO image in a cdrom block, and any other image in the \"image\" argument of a disk block", func(s *subject) string {
		m := otherContent.FindStringSubmatch(s.file())
		return say(m != nil && (m[1] != "iso" || s.p["media"] != "cdrom"), "%s cannot be attached as %s", s.file(), s.key)
	}},
	// The path of a storage's file is taken, but stored as its volume ID, so that the task would never be done.
	{atWrite, vmDisks, "specify a file on a storage as STORAGE:NAME, or use the \"image\" argument to copy the file to a new disk", func(s *subject) string {
		outside := path.IsAbs(s.file()) && !strings.HasPrefix(s.file(), "/dev/") && !strings.Contains(s.file(), ":")
		return say(outside && s.Edit.Set[s.key] != "", "%s is the path %s, which is not below /dev", s.key, s.file())
	}},
	{atWrite, vmDisks, "remove format", func(s *subject) string {
		_, have, _ := strings.Cut(path.Base(s.file()), ".")
		return say(oneOf(have, "raw qcow2 vmdk") && cmp.Or(s.p["format"], have) != have, "%s is not in the format %s", s.file(), s.p["format"])
	}},
}

var containerRules = []rule{
	{atStart, "", `keep the mapping of ID 0. If you must change the mapping, set state = "stopped" in the container task, run pct mount and change the owners of the files`,
		func(s *subject) string { return s.Edit.rootMoves }},
	{atWrite, ctDisks, "remove the components '.' and '..' from the path", func(s *subject) string {
		return say(dotted.MatchString(s.p["mp"]) || dotted.MatchString(s.file()), "a path of %s contains the component '.' or '..'", s.key)
	}},
	{atCreate, "hookscript", "make the script executable with chmod +x", plainHook},
	{atWrite, "net", "change the interface's \"mtu\" argument, or the MTU of the bridge", func(s *subject) string {
		most := s.node().MTUs[s.p["bridge"]]
		s.ofSetup = true
		return say(most > 0 && number(s.p["mtu"]) > most, "the MTU of %s is larger than %d, the MTU of %s", s.key, most, s.p["bridge"])
	}},
	{atWrite | atStart, "net", "use dhcp or a static address", func(s *subject) string {
		managed := config.Bool(s.p["host-managed"]) && !config.Bool(s.p["link_down"])
		return say(managed && s.p["ip6"] == "auto", "%s is host-managed, and cannot have address6 = auto", s.key)
	}},
	{atStart, "net", "give each interface its own name", func(s *subject) string {
		twin := func(key string) bool {
			return key < s.key && config.ParseProperties(s.After.Next[key], "")["name"] == s.p["name"]
		}
		return say(slices.ContainsFunc(s.all("net"), twin), "two interfaces have the name %s", s.p["name"])
	}},
	{atWrite, "dev", "specify a device that exists on the node", func(s *subject) string {
		return say(s.holdsAt(`! test -e "$1" || test -d "$1"`, s.p["path"]),
			"the node has no device %s for %s", s.p["path"], s.key)
	}},
	{atWrite, ctDisks, "set a size for the volume", func(s *subject) string {
		st := s.storage()
		return say(strings.HasSuffix(s.file(), ":0") && oneOf(st.Type, "lvm lvmthin rbd"), "storage %s (%s) does not support volumes without a size", st.ID, st.Type)
	}},
	{atResize, ctDisks, "resize the volume in the container that owns it", func(s *subject) string {
		m := ownedDisk.FindStringSubmatch(s.file())
		return say(m != nil && m[1] != strconv.Itoa(s.ID), "%s belongs to another guest", s.file())
	}},
	{atTemplate, ctDisks, "remove the mount point, or use another type of storage", func(s *subject) string {
		return say(path.IsAbs(s.file()) || s.storage().Type == "lvm", "%s of a template cannot be a path on the node or a volume on thick LVM", s.key)
	}},
}

var sharedRules = []rule{
	{atWrite, allDisks, "set the \"volume\" argument to one of the storage's LUNs", func(s *subject) string {
		return say(s.allocates() && oneOf(s.storage().Type, foreignStorages), "storage %s cannot create a volume for %s", s.storage().ID, s.key)
	}},
	{atResize, allDisks, "remove size", func(s *subject) string {
		vmdk := strings.HasSuffix(s.file(), ".vmdk") || s.p["format"] == "vmdk" && !oneOf(s.storage().Type, blockStorages)
		return say(vmdk || oneOf(s.storage().Type, foreignStorages), "%s is a VMDK file or a LUN, which cannot be resized", s.key)
	}},
	{atResize, allDisks, "increase the size argument, or remove it", func(s *subject) string {
		source := cmp.Or(s.p["import-from"], s.file())
		if source == s.Before.volume(s.key, s.Before.latest(s.key)) || strings.HasSuffix(source, "-"+s.key) { // Compare knows these
			return ""
		}
		s.ofSetup = true
		has, wanted := s.host.DiskSize(source), s.After.size(s.key)
		return say(has-guest.ParseSize(wanted) >= rounding, "%s has a size of %s, and %s cannot shrink to %s", source, sizeOf(has), s.key, wanted)
	}},
	{atWrite | atStart, allDisks, "correct the volume, or detach it", func(s *subject) string {
		return say((s.Starts || s.Edit.Set[s.key] != "") && s.absent(s.file()), "the volume %s for %s does not exist", s.file(), s.key)
	}},
	{atUpdate, allDisks, "use ZFS or a shared storage, or disable \"replicate\" in the disk's options", func(s *subject) string {
		st := s.storage()
		exempt := st.Type == "zfspool" || storage.Shared(st) || s.p["media"] == "cdrom" || isCloudInit(s.file()) ||
			!config.Bool(cmp.Or(s.p["replicate"], "1"))
		return say(!exempt && s.holds(`grep -q "^local: *$1-" /etc/pve/replication.cfg`, strconv.Itoa(s.ID)),
			"the guest has a replication job, but %s cannot be replicated", s.key)
	}},
	{atStart, "net", "remove the \"vlan\" argument, or make the VNet VLAN-aware", func(s *subject) string {
		const plain = `grep -qx "vnet: $1" /etc/pve/sdn/vnets.cfg && grep -qx 0 "/sys/class/net/$1/bridge/vlan_filtering"`
		return say(s.p["tag"]+s.p["trunks"] != "" && s.holds(plain, s.p["bridge"]), "the VNet %s of %s is not VLAN-aware", s.p["bridge"], s.key)
	}},
	{atUpdate | atStart, "hookscript", "make the script executable with chmod +x", plainHook},
}

func plainHook(s *subject) string {
	name, file, _ := strings.Cut(s.get(s.key), ":")
	file = path.Join(s.host.Storage(name).Values["path"], file)
	return say(s.holdsAt(`test -f "$1" && ! test -x "$1"`, file), "the hook script %s is not executable", file)
}

var (
	otherContent = lazy.Compile(`^[^/:]+:(iso|import|vztmpl|snippets|backup)/`)
	dotted       = lazy.Compile(`/\.\.?(/|$)|^\.\./`)
	ownedDisk    = lazy.Compile(`[:/](?:vm|base|subvol|basevol)-(\d+)-disk-[^/]+$`)
)

func (s *subject) file() string            { return s.p[formatOf(s.After.Kind, s.key).bare] }
func (s *subject) storage() config.Section { return s.host.Storage(storageOf(s.file())) }
func (s *subject) allocates() bool         { return newVolume.MatchString(s.file()) }

// absent reports whether a volume is a guest's disk that does not exist.
func (s *subject) absent(volume string) bool {
	m := ownedDisk.FindStringSubmatch(volume)
	s.ofSetup = true
	return m != nil && !path.IsAbs(volume) && s.host.Lacks(volume, number(m[1]))
}

func isMirrored(key string) bool { return oneOf(family(key), "scsi virtio sata ide") }

// CannotMirror is Unmirrorable for one drive, given the VM's option machine and the version of its node's QEMU.
func CannotMirror(key, drive, machine, qemu string, from, to config.Section) bool {
	if !isMirrored(key) {
		return false
	}
	p := formatOf(guest.VM, key).parse(drive)
	cachedByDefault := p["cache"] == "" && from.Type == "btrfs" && !from.Is("nocow")
	cached := oneOf(p["cache"], "writeback writethrough unsafe") || cachedByDefault
	takes := func(s config.Section) bool {
		return !oneOf(s.Type, "lvm cifs") && (s.Type != "rbd" || !s.Is("krbd") || !cached)
	}
	// From machine version 10.0 on, a disk that names no aio gets the one that suits the copy.
	pinned := pinnedMachine.FindString(config.ParseProperties(machine, "type")["type"])
	major := pve.Major(cmp.Or(pinned[strings.LastIndexByte(pinned, '-')+1:], qemu))
	usesByDefault := p["aio"] == "" && major > 0 && major < 10 && takes(from)
	uses := p["aio"] == "io_uring" || usesByDefault
	return p["media"] != "cdrom" && from.ID != to.ID && uses && !takes(to)
}

// Unmirrorable is a disk of a running VM that Proxmox VE does not copy to a storage, because the disk uses io_uring and the
// storage cannot; "" if there is none.
func (c Config) Unmirrorable(host Host, to config.Section) string {
	for _, key := range sorted(c.Current) {
		if !isMirrored(key) {
			continue
		}
		from := host.Storage(storageOf(c.volume(key, c.Current[key])))
		if CannotMirror(key, c.Current[key], c.Current["machine"], host.Node().QEMU, from, to) {
			return key
		}
	}
	return ""
}
