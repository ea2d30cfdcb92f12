// Package inuse says who needs a path or a disk of a host: mounts, swap, loop and crypt devices, storages, guests,
// accounts, NFS exports and ZFS keys. It follows symbolic links and bind mounts, and knows a device by all its names.
package inuse

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/keycopy"
)

// Use is one reference to a path or device.
type Use struct {
	// Kind is mount, swap, loop, crypt, key, storage-key, export, storage, mapping, guest or account.
	// It is "unknown" for storages and guests that cannot be read.
	Kind string
	// Name is that of the user, such as "storage local". Saw tells the use in a sentence.
	Name, Saw string
	// target is an absolute path, or a tag such as UUID=….
	target string
	reach  reach
	// opens names the data that the target is the key of; "" if it is no key.
	opens string
	// readOnly is set for a path that a guest gets without the right to write.
	readOnly bool
	// NoDisks is set for a storage that takes no disks of guests.
	NoDisks bool
}

// Key returns the key file that the use needs, if it needs one.
func (u Use) Key() (keycopy.Key, bool) {
	return keycopy.Key{Name: "the key of " + u.opens, Path: u.target}, u.opens != ""
}

// endings say how to end each kind of use. %s is the user.
var endings = map[string]string{
	"mount":   "unmount %s, and remove its mount unit or its /etc/fstab entry",
	"swap":    "run swapoff %s, and remove its swap unit or its /etc/fstab entry",
	"loop":    "run losetup -d /dev/%s",
	"crypt":   "close %s with cryptsetup, and remove its entry from /etc/crypttab",
	"key":     "switch the ZFS data set to another key file with zfs change-key or zfs set keylocation",
	"export":  "remove %s from /etc/exports or /etc/exports.d, and run exportfs -r",
	"storage": "remove the storage %s, or remove this node from the storage's node list",
	"mapping": "remove %s from its directory mapping",
	"guest":   "remove the path from the configuration of guest %s and from the guest's snapshots",
	"account": "remove the account %s, or give it another home directory with usermod -d",
	"unknown": "start or repair pve-cluster.service",

	"storage-key": "manage the key of %s with a \"storage\" task",
}

// Describe says what the uses are, and how to end them.
func Describe(uses []Use) (saw, fix string) {
	var seen, fixes []string
	for _, u := range uses {
		seen = append(seen, u.Saw)
		fixes = append(fixes, strings.Replace(endings[u.Kind], "%s", strings.TrimPrefix(u.Name, u.Kind+" "), 1))
	}
	return strings.Join(seen, "; "), strings.Join(fixes, "; ")
}

// reach is how much a use needs of what lies in its folder.
type reach int

const (
	folder  reach = iota // only that the folder stays
	content              // what is in it as a whole, although a single file may go
	files                // each file
)

// Host is what a host has declared and mounted.
type Host struct {
	uses    []Use
	mounts  []mount
	links   map[string]string // the texts of symbolic links, by their locations
	devices []device
	groups  map[string]string // volume groups, by their physical volumes
}

// mount is a line of /proc/self/mountinfo. root is the folder of the file system that shows at point.
type mount struct{ device, root, point, kind, source string }

// device is a row of lsblk.
type device struct{ Path, KName, UUID, Label, PartUUID, PartLabel string }

// OfFile lists who needs a file, a link or an empty directory.
func (h *Host) OfFile(name string) []Use {
	at := h.location(name)
	return h.find(func(u Use) bool {
		if u.target == "" { // /etc is where pmxcfs is repaired
			return !within(at, "/etc")
		}
		return h.passes(u, at, h.inside) || u.reach == files && h.inside(at, h.real(u.target))
	})
}

// OfKey lists the data sets, crypt devices and storages that the content of a file opens.
func (h *Host) OfKey(name string) []Use {
	return slices.DeleteFunc(h.OfFile(name), func(u Use) bool { return u.Kind != "key" && u.opens == "" })
}

// OfTree lists who needs a directory or anything in it.
func (h *Host) OfTree(dir string) []Use {
	at := h.real(dir)
	return h.find(func(u Use) bool {
		return u.target == "" || h.passes(u, at, h.inside) || h.passes(u, h.location(dir), h.inside) ||
			u.reach >= content && h.inside(at, h.real(u.target))
	})
}

// OfMount lists who needs what is mounted, or is to be mounted, at a point.
func (h *Host) OfMount(point string) []Use {
	own := h.mountOf(point)
	// Only the first mount of a file system has bind mounts that rest on it. Shares of one server may have the same
	// device, although each is mounted by itself.
	first := own.point == point && own == h.mounts[slices.IndexFunc(h.mounts, func(m mount) bool { return m.device == own.device })]
	return h.find(func(u Use) bool {
		bound := first && !shares.Is(own.kind) && u.Kind == "mount" && h.mountOf(u.target).point == u.target && h.inside(u.target, point)
		return u.Name != "mount "+point &&
			(u.target == "" || bound || h.passes(u, point, within) || u.reach >= content && within(point, h.real(u.target)))
	})
}

// WritersOfMount is OfMount without the guests that only read.
func (h *Host) WritersOfMount(point string) []Use {
	writers := *h
	writers.uses = lists.Filter(h.uses, func(u Use) bool { return !u.readOnly })
	return writers.OfMount(point)
}

// OfDevice lists who names a link of udev, or that of one of its partitions.
func (h *Host) OfDevice(link string) []Use {
	isIt := func(step, link string) bool { return step == link || strings.HasPrefix(step, link+"-part") }
	return h.find(func(u Use) bool { return u.target == "" || u.target == h.real(link) || h.passes(u, link, isIt) })
}

// OfDisk lists who needs a disk, or a partition or volume on it. It leaves out the mounts that the disk shows itself.
func (h *Host) OfDisk(d *ceph.Disk) []Use {
	names, groups := h.namesOf(d)
	return h.find(func(u Use) bool {
		if u.Kind == "mount" && slices.Contains(mountsOf(d), strings.TrimPrefix(u.Name, "mount ")) {
			return false
		}
		at := h.real(u.target)
		inGroup := func(g string) bool {
			volume, mapped := strings.CutPrefix(u.target, "/dev/mapper/"+strings.ReplaceAll(g, "-", "--")+"-")
			return within(u.target, "/dev/"+g) || mapped && !strings.HasPrefix(volume, "-")
		}
		return u.target == "" || names[at] || names[tag(u.target)] || slices.ContainsFunc(groups, inGroup)
	})
}

// namesOf returns the paths and tags of all that is on a disk, and its volume groups. A file system may span other
// devices, whose paths then count too.
func (h *Host) namesOf(d *ceph.Disk) (names map[string]bool, groups []string) {
	names = map[string]bool{d.Whole: d.IsPartition()} // who has the disk has its partitions
	for _, b := range d.All() {
		names[b.Path], names["/dev/"+b.Kernel] = true, true
		if group := h.groups[b.Path]; group != "" {
			groups = append(groups, group)
		}
		for _, row := range h.devices {
			if row.Path == b.Path {
				for _, name := range []string{"UUID=" + row.UUID, "LABEL=" + row.Label, "PARTUUID=" + row.PartUUID, "PARTLABEL=" + row.PartLabel} {
					names[tag(name)] = !strings.HasSuffix(name, "=")
				}
			} else if b.UUID != "" && row.UUID == b.UUID {
				names[row.Path], names["/dev/"+row.KName] = true, true
			}
		}
	}
	return names, groups
}

// SpanningGroup is the volume group on a device if it has other devices too, and else "".
func (h *Host) SpanningGroup(d *ceph.Disk) string {
	for device, group := range h.groups {
		if device != d.Path && group == h.groups[d.Path] {
			return group
		}
	}
	return ""
}

func mountsOf(d *ceph.Disk) (points []string) {
	for _, b := range d.All() {
		points = append(points, b.Mounts...)
	}
	return points
}

// tag is one spelling for UUID=x, UUID="X" and /dev/disk/by-uuid/x, and likewise for the other tags.
func tag(name string) string {
	if rest, ok := strings.CutPrefix(name, "/dev/disk/by-"); ok {
		name = strings.Replace(rest, "/", "=", 1)
	}
	return strings.ToLower(strings.NewReplacer(`"`, "", "'", "").Replace(name))
}

// find returns the first use of each user that needs something.
func (h *Host) find(needs func(Use) bool) (found []Use) {
	for _, u := range h.uses {
		if needs(u) && !slices.ContainsFunc(found, func(other Use) bool { return other.Name == u.Name }) {
			found = append(found, u)
		}
	}
	return found
}

// passes reports whether the way to a use's target leads into a place, be it only to follow a link there.
func (h *Host) passes(u Use, place string, in func(name, dir string) bool) bool {
	return path.IsAbs(u.target) && slices.ContainsFunc(h.way(u.target), func(step string) bool { return in(step, place) })
}

// way lists each directory and link that the kernel passes for an absolute path. It ends with the resolved path.
func (h *Host) way(name string) (steps []string) {
	const maxLinks = 40 // as in the kernel
	at, followed := "/", 0
	for rest := strings.Split(name[1:], "/"); len(rest) > 0; {
		step := path.Join(at, rest[0])
		steps, rest = append(steps, step), rest[1:]
		text, isLink := h.links[step]
		if !isLink || followed == maxLinks {
			at = step
			continue
		}
		if path.IsAbs(text) {
			at = "/"
		}
		rest, followed = append(strings.Split(strings.TrimPrefix(text, "/"), "/"), rest...), followed+1
	}
	return steps
}

// real resolves all links of a path. location leaves its last element alone.
func (h *Host) real(name string) string {
	if !path.IsAbs(name) {
		return name
	}
	steps := h.way(name)
	return steps[len(steps)-1]
}

func (h *Host) location(name string) string {
	return path.Join(h.real(path.Dir(name)), path.Base(name))
}

func within(name, dir string) bool {
	return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/")
}

// inside is like within, and also sees through bind mounts.
func (h *Host) inside(name, dir string) bool {
	a, b := h.mountOf(name), h.mountOf(dir)
	return within(name, dir) || a.device != "" && a.device == b.device &&
		within(path.Join(a.root, name[len(a.point):]), path.Join(b.root, dir[len(b.point):]))
}

// MountPoint returns the point of the mount that shows a resolved path.
func (h *Host) MountPoint(name string) string { return h.mountOf(name).point }

// mountOf returns the mount that shows a resolved path.
func (h *Host) mountOf(name string) (found mount) {
	for _, m := range h.mounts {
		if len(m.point) >= len(found.point) && within(name, m.point) {
			found = m
		}
	}
	return found
}
