package infra

import (
	_ "embed"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

//go:embed disks.sh
var disksScript string

// mapperName splits the device name of a logical volume into group and volume. Hyphens within either are doubled.
var mapperName = lazy.Compile(`^((?:[^-]|--)+)-(.+)$`)

// remoteDisks has the paths that depend on each iSCSI or NVMe target of a node, by the target's address.
// A volume group has the path /dev/GROUP, and a ZFS pool /dev/zvol/POOL.
type remoteDisks map[string][]string

const (
	deviceDir = "/dev/"
	poolDir   = "/dev/zvol/"
)

// addLine reports whether the words are a line that describes disks. Mounts follow all disks.
func (d remoteDisks) addLine(words []string) bool {
	switch {
	case words[0] == "disk" && len(words) > 3:
		d[words[1]] = lists.AppendNew(d[words[1]], devicePaths(words[2], words[3])...)
	case words[0] == "mounted":
		for target, paths := range d {
			if slices.Contains(paths, words[1]) || slices.Contains(paths, poolPath(words[1])) {
				d[target] = append(paths, config.UnescapeMount(words[2]))
			}
		}
	default:
		return false
	}
	return true
}

func poolPath(dataset string) string {
	pool, _, _ := strings.Cut(dataset, "/")
	return poolDir + pool
}

func devicePaths(kind, name string) []string {
	if kind == "pool" {
		return []string{poolPath(name)}
	}
	parts := mapperName.FindStringSubmatch(name)
	if kind != "volume" || parts == nil {
		return []string{deviceDir + name}
	}
	group := deviceDir + strings.ReplaceAll(parts[1], "--", "-")
	if strings.HasPrefix(parts[2], "vm--") { // there may be thousands, and their storage stands for them
		return []string{group}
	}
	return []string{group, deviceDir + "mapper/" + name}
}

// expandTargets replaces the location of each target with one location for each path that depends on the target.
func (d remoteDisks) expandTargets(locations []Location) (all []Location) {
	for _, l := range locations {
		if l.kind != targetKind {
			all = append(all, l)
			continue
		}
		for _, path := range d[l.host] {
			l.host = path
			all = append(all, l)
		}
	}
	return all
}

// diskRoles are the roles of a target for one of its paths. A path that no storage or guest uses has none.
func diskRoles(site *guest.Site, m Mount) (roles []Role) {
	for _, s := range site.Storages {
		if m.Path == devicePathOf(s) && storage.EnabledOn(s, m.Node) {
			roles = append(roles, storagePrefix+Role(s.ID))
		}
	}
	usesPath := func(g guest.Guest) bool {
		return slices.ContainsFunc(g.Volumes, func(v guest.Volume) bool { return v.Storage == "" && m.holds(v.File) })
	}
	if slices.ContainsFunc(site.Storages, m.holdsStorage) || slices.ContainsFunc(site.Guests, usesPath) {
		roles = append(roles, m.role())
	}
	return roles
}

// devicePathOf is the path of a storage's pool or volume group, unless storage.cfg already names the storage's target.
func devicePathOf(s config.Section) string {
	switch {
	case s.Type == "zfspool":
		return poolPath(s.Values["pool"])
	case s.Values["vgname"] != "" && s.Values["base"] == "":
		return deviceDir + s.Values["vgname"]
	}
	return ""
}

// clientsOf are the nodes that get a role from a location. A shared volume group is visible only on the nodes that
// have an active volume, but guests may migrate to all others.
func (l Location) clientsOf(site *guest.Site, role Role) []string {
	s, _ := config.FindSection(site.Storages, strings.TrimPrefix(string(role), storagePrefix))
	if l.kind == targetKind && s.Is("shared") {
		return site.Names()
	}
	return []string{l.node}
}
