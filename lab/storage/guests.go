package storage

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/vfs"
)

// guestConfig is what this package reads of a guest's config.
type guestConfig struct {
	id   int
	kind string // qemu or lxc
	node string
	name string
	// disks are its volumes.
	disks  []disk
	config pvecfg.Guest
}

type disk struct {
	storage, name string
	size          int64
}

var diskKey = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(?:ide|sata|scsi|virtio|mp)\d+|efidisk0|tpmstate0|rootfs)$`)
})

// anyGuest stands for all guests where one can be named.
const anyGuest = 0

// entriesOf lists a folder whose entries are named after guests, or only the entry of one guest.
func entriesOf(v *vfs.View, dir string, id int, suffix string) ([]vfs.Info, error) {
	if id == anyGuest {
		return v.ReadDir(dir)
	}
	name := strconv.Itoa(id) + suffix
	_, err := v.Stat(dir + "/" + name)
	return []vfs.Info{{Name: name}}, err
}

// guests reads the config of one guest of the cluster or of all, by id.
func guests(v *vfs.View, only int) []guestConfig {
	nodes, err := v.ReadDir("/etc/pve/nodes")
	if err != nil {
		return nil
	}
	var out []guestConfig
	for _, node := range nodes {
		for folder, kind := range map[string]string{"qemu-server": "qemu", "lxc": "lxc"} {
			dir := "/etc/pve/nodes/" + node.Name + "/" + folder
			files, err := entriesOf(v, dir, only, ".conf")
			if err != nil {
				continue
			}
			for _, f := range files {
				id, err := strconv.Atoi(strings.TrimSuffix(f.Name, ".conf"))
				if err != nil || !strings.HasSuffix(f.Name, ".conf") {
					continue
				}
				text, err := v.ReadFile(dir + "/" + f.Name)
				if err != nil {
					continue
				}
				parsed := pvecfg.ParseGuest(string(text))
				values := parsed.Values
				name := cmp.Or(values["name"], values["hostname"])
				out = append(out, guestConfig{
					id: id, kind: kind, node: node.Name, name: name, disks: disksOf(values), config: parsed,
				})
			}
		}
	}
	slices.SortFunc(out, func(a, b guestConfig) int { return a.id - b.id })
	return out
}

// disksOf lists the volumes among a guest's options, by key.
func disksOf(values map[string]string) (disks []disk) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if d, ok := diskOf(values[key]); ok && diskKey().MatchString(key) && !strings.Contains(values[key], "media=cdrom") {
			disks = append(disks, d)
		}
	}
	return disks
}

// diskOf reads a drive or a mount point; ok is false unless it is on a volume.
func diskOf(value string) (d disk, ok bool) {
	o := pvecfg.Properties(value)
	volid := cmp.Or(o[""], o["file"], o["volume"])
	storage, name, ok := strings.Cut(volid, ":")
	if !ok || strings.HasPrefix(volid, "/") {
		return disk{}, false
	}
	return disk{storage: storage, name: name, size: pvecfg.Size(o["size"])}, true
}

// guest returns one of the cluster's guests.
func guest(v *vfs.View, id int) (guestConfig, bool) {
	return lists.Find(guests(v, id), func(g guestConfig) bool { return g.id == id })
}

// replicatedDrives lists the drives that are not left out of replication: unused and pending ones and those of
// snapshots too.
func (g guestConfig) replicatedDrives() (drives []string) {
	sections := []map[string]string{g.config.Values, g.config.Pending}
	for _, values := range slices.AppendSeq(sections, maps.Values(g.config.Snapshots)) {
		for _, key := range slices.Sorted(maps.Keys(values)) {
			isDrive := diskKey().MatchString(key) || key == "vmstate" || strings.HasPrefix(key, "unused")
			if o := pvecfg.Properties(values[key]); isDrive && o["media"] != "cdrom" && o["replicate"] != "0" {
				drives = append(drives, values[key])
			}
		}
	}
	return drives
}

// replicatable lists the volumes of a guest that replication copies. A volume that it should copy and cannot is an error.
func (g guestConfig) replicatable(c config) ([]disk, error) {
	var out []disk
	for _, drive := range g.replicatedDrives() {
		d, isVolume := diskOf(drive)
		s, known := c.find(d.storage)
		switch {
		case !isVolume && g.kind == "lxc":
			return nil, errors.New("unable to replicate mountpoint type 'bind'")
		case !isVolume:
			return nil, fmt.Errorf("unable to replicate local file/device '%s'", pvecfg.Properties(drive)[""])
		case !known:
			return nil, fmt.Errorf("storage '%s' does not exist", d.storage)
		case pvecfg.Shared(s), !strings.Contains(path.Base(d.name), fmt.Sprintf("-%d-", g.id)):
		case s.Type != "zfspool":
			return nil, fmt.Errorf("missing replicate feature on volume '%s:%s'", d.storage, d.name)
		default:
			out = append(out, d)
		}
	}
	return out, nil
}

// pool lists the members of a resource pool, which stand in user.cfg.
func pool(v *vfs.View, name string) []int {
	text, _ := v.ReadFile("/etc/pve/user.cfg") // a node without one has no pools
	var out []int
	for line := range strings.SplitSeq(string(text), "\n") {
		fields := strings.Split(line, ":")
		if len(fields) < 4 || fields[0] != "pool" || fields[1] != name {
			continue
		}
		for _, id := range perl.List(fields[3]) {
			if n, err := strconv.Atoi(id); err == nil {
				out = append(out, n)
			}
		}
	}
	return out
}
