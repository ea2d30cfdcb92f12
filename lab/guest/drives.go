package guest

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// drive is a disk, a cdrom drive or a mount point of a config.
type drive struct {
	key    string // scsi0, rootfs, mp0, unused0
	file   string // volume id, device, folder, or none
	opts   map[string]string
	cdrom  bool
	cloud  bool // the drive of cloud-init
	unused bool
}

var (
	diskKey  = regexp.MustCompile(`^(ide|sata|scsi|virtio)\d+$|^(efidisk|tpmstate)0$`)
	mountKey = regexp.MustCompile(`^rootfs$|^mp\d+$`)
	spareKey = regexp.MustCompile(`^unused\d+$`)
	// volumeName takes the owner's id out of a volume's name, with the image that a clone is based on.
	volumeName = regexp.MustCompile(`^(?:\d+/)?(?:(base(?:vol)?-\d+-[^/]+)/)?(?:\d+/)?((?:vm|base|subvol|basevol)-(\d+)-[^/]+)$`)
)

// drivesOf lists what a section of a config stores data on, by key.
func (k *kind) drivesOf(values map[string]string) []drive {
	keys := diskKey
	if k == ct {
		keys = mountKey
	}
	var out []drive
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if !keys.MatchString(key) && !spareKey.MatchString(key) {
			continue
		}
		opts := pvecfg.Properties(values[key])
		d := drive{key: key, file: cmp.Or(opts[""], opts["file"], opts["volume"]), opts: opts}
		d.unused = spareKey.MatchString(key)
		d.cdrom = opts["media"] == "cdrom"
		d.cloud = strings.Contains(d.file, "-cloudinit")
		out = append(out, d)
	}
	return out
}

// volume reports the storage and the name of the volume that a drive is on; ok is false for a device, a folder or none.
func (d drive) volume() (storage, name string, ok bool) {
	if strings.HasPrefix(d.file, "/") {
		return "", "", false
	}
	return strings.Cut(d.file, ":")
}

// size is the drive's size in bytes as the config has it.
func (d drive) size() int64 { return pvecfg.Size(d.opts["size"]) }

// formatSize writes a size as configs have it.
func formatSize(n int64) string {
	for _, unit := range []struct {
		shift int
		name  string
	}{{40, "T"}, {30, "G"}, {20, "M"}, {10, "K"}} {
		if n > 0 && n%(1<<unit.shift) == 0 {
			return fmt.Sprintf("%d%s", n>>unit.shift, unit.name)
		}
	}
	return strconv.FormatInt(n, 10)
}

// with is the drive's value in a config with another volume.
func (d drive) with(file string) string {
	if path, ok := d.opts["mp"]; ok {
		file += ",mp=" + path
	}
	return printProperties(file, d.opts, "file", "volume", "mp")
}

// storage is an entry of storage.cfg.
type storage struct {
	section  pvetool.Section
	id, kind string
	path     string
	shared   bool
	chained  bool // snapshots are volumes of their own
}

// migratable are the kinds of local storages whose volumes can be copied to another node.
var migratable = []string{"dir", "btrfs", "zfspool", "lvmthin", "lvm"}

// on reports whether a storage may be used on a node.
func (s *storage) on(node string) bool { return pvecfg.Usable(s.section, node) == nil }

func (s *storage) holds(content string) bool { return pvecfg.Holds(s.section, content) }

// check is Proxmox's check of a storage on a node: its refusal, or nil.
func checkStorage(all map[string]*storage, id, node string) error {
	if all[id] == nil {
		return fmt.Errorf("storage '%s' does not exist", id)
	}
	return pvecfg.Usable(all[id].section, node)
}

// files reports whether the storage keeps volumes as files.
func (s *storage) files() bool {
	return slices.Contains([]string{"dir", "nfs", "cifs", "cephfs", "glusterfs", "btrfs"}, s.kind)
}

// newVolume makes the id of a new volume of a guest; taken are the names that are in use, with their storage.
func (s *storage) newVolume(k *kind, id int, format string, taken map[string]bool) string {
	for n := 0; ; n++ {
		prefix := "vm"
		if k == ct && (s.kind == "zfspool" || s.kind == "btrfs") {
			prefix = "subvol"
		}
		name := fmt.Sprintf("%s-%d-disk-%d", prefix, id, n)
		if taken[s.id+":"+name] {
			continue
		}
		if !s.files() {
			return s.id + ":" + name
		}
		return fmt.Sprintf("%s:%d/%s.%s", s.id, id, name, cmp.Or(format, "raw"))
	}
}

// baseName is a volume's name without its folder and format.
func baseName(name string) string {
	name = name[strings.LastIndexByte(name, '/')+1:]
	name, _, _ = strings.Cut(name, ".")
	return name
}

// formatOf is the format of a volume.
func formatOf(name string) string {
	if _, format, ok := strings.Cut(name[strings.LastIndexByte(name, '/')+1:], "."); ok {
		return format
	}
	return "raw"
}
