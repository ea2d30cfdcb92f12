package storage

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/keycopy"
)

const volumeFolder = "/dev/zvol/"

// losesDevice reports whether the device of a volume goes away. Each change of volmode makes it anew.
func (x *transition) losesDevice(name string) bool {
	remade := x.changes(name, "volmode") && x.before.sets[name]["volmode"] != "none"
	return x.before.sets.isVolume(name) && (x.after.sets[name] == nil || remade)
}

func (x *transition) becomes(name, property, value string) bool {
	return x.changes(name, property) && x.after.sets[name][property] == value
}

// withdrawn reports whether the users of a data set lose it, or can no longer write to it.
func (x *transition) withdrawn(name string) bool {
	return x.after.sets[name] == nil || x.leaves(name) || x.losesDevice(name) || x.becomes(name, "readonly", "on")
}

// storageUsers adds the storages that lose a guest's volume, or could not make a usable one any more.
func (x *transition) storageUsers(ctx context.Context, names []string, users map[string]string) error {
	text, err := x.ask(ctx, frame.ReadFile+`present /etc/pve/storage.cfg || exit 0; timeout 10 cat /etc/pve/storage.cfg`)
	storages, _ := config.ParseSections([]byte(text + "\n")) // Proxmox VE skips the same lines
	for _, st := range storages {
		pool := st.Values["pool"]
		needs := func(name string) bool { return name == pool || (path.Dir(name) == pool && notOurs.MatchString(name)) }
		if st.Type == zfsPool && storage.DefinedOn(st, x.Node) && slices.ContainsFunc(names, needs) {
			users["storage "+st.ID] = "storage " + st.ID + " has its volumes in " + pool
		}
	}
	return err
}

// readUses reads who needs the paths of the node. The check and the review of a task share the answer.
func (x *transition) readUses(ctx context.Context) (*inuse.Host, error) {
	place := cmp.Or(x.before.sets.place(x.args.Name), volumeFolder+x.args.Name)
	return module.Remember(x.Target, x.Node+" uses of "+place, module.UntilWrite, func() (*inuse.Host, error) {
		return inuse.Read(ctx, x.Target, x.Node, place)
	})
}

// lostKeys lists the key files of other data that a removal is allowed to destroy. It refuses if one cannot be copied.
func (x *transition) lostKeys(ctx context.Context) (keys []keycopy.Key, err error) {
	host, err := x.readUses(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range x.before.sets.from(x.args.Name) {
		for _, u := range x.lostUses(host, name) {
			key, isKey := u.Key()
			if !isKey || x.keeps(name, u) || !slices.Contains(x.args.AllowInUse, u.Name) {
				continue
			}
			if x.before.sets.place(name) == "" && name == x.keyHolder(key.Path) {
				return nil, x.Refuse(u.Saw+", and "+name+" is not mounted", "to keep a copy of the key", x.now.mountAdvice(name))
			}
			keys = lists.AppendNew(keys, key)
		}
	}
	return keys, nil
}

// keyHolder is the innermost data set of a removal whose mount point lies above a file, mounted or not.
func (x *transition) keyHolder(file string) (holder string) {
	longest := ""
	for _, name := range x.before.sets.from(x.args.Name) {
		if point := x.before.sets.mountPoint(name); len(point) > len(longest) && under(file, point) {
			holder, longest = name, point
		}
	}
	return holder
}

// pathUsers adds who needs the mount points and devices of some data sets.
func (x *transition) pathUsers(ctx context.Context, names []string, users map[string]string) error {
	host, err := x.readUses(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		for _, u := range x.lostUses(host, name) {
			if !x.keeps(name, u) {
				users[u.Name] = u.Saw
			}
		}
		for _, m := range x.before.others {
			if m.source == name && !m.active && (x.withdrawn(name) || x.endsLegacy(name)) {
				users["mount "+m.point] = "/etc/fstab mounts " + name + " on " + m.point
			}
		}
	}
	return nil
}

// endsLegacy reports whether /etc/fstab can no longer mount a data set.
func (x *transition) endsLegacy(name string) bool {
	return x.changes(name, "mountpoint") && x.before.sets[name]["mountpoint"] == "legacy"
}

// lostUses are those of the device or mount point of a data set that is withdrawn.
func (x *transition) lostUses(host *inuse.Host, name string) []inuse.Use {
	sets := x.before.sets
	point := cmp.Or(sets.place(name), sets.mountPoint(name))
	isCopy := sets[name][mountedAt] == "" && x.before.taken(point, name)
	switch {
	case !x.withdrawn(name):
		return nil
	case sets.isVolume(name):
		return host.OfDevice(volumeFolder + name)
	case point == "", isCopy:
		return nil
	case sets.place(name) == "": // one with keys is often mounted only to load them
		return lists.Filter(host.OfMount(point), func(u inuse.Use) bool { return u.Kind == "key" })
	}
	return host.OfMount(point)
}

// keeps reports whether a use below the mount point of a data set does not depend on that data set.
func (x *transition) keeps(name string, u inuse.Use) bool {
	if point, isMount := strings.CutPrefix(u.Name, "mount "); isMount {
		return !slices.ContainsFunc(x.before.others, func(m otherMount) bool { return m.point == point })
	}
	readable := x.after.sets[name] != nil && !x.leaves(name) && !x.losesDevice(name)
	if readable && (u.Kind == "key" || u.Kind == "export") {
		return true
	}
	if opened, isKey := strings.CutPrefix(u.Name, "key "); isKey {
		gone := x.now.sets[opened] != nil && x.after.sets[opened] == nil
		if gone || plannedProperty(x.Session, opened, "keylocation") != "" {
			return true
		}
	}
	return x.before.sets[name][isPlanned] != ""
}

func editsExports(c forecast.Change) bool { return strings.HasPrefix(c.Path().File, "/etc/exports") }

// checkUsers refuses to take a data set away from its users.
func (x *transition) checkUsers(ctx context.Context) error {
	names := lists.Filter(x.before.sets.from(x.args.Name), func(name string) bool {
		return x.withdrawn(name) || x.endsLegacy(name) || x.becomes(name, "volmode", "none")
	})
	if len(names) == 0 {
		return nil
	}
	users := map[string]string{}
	if err := cmp.Or(x.pathUsers(ctx, names, users), x.storageUsers(ctx, names, users)); err != nil {
		return err
	}
	earlier := forecast.Of(x.Target)
	maps.DeleteFunc(users, func(name, _ string) bool {
		kind, id, _ := strings.Cut(name, " ")
		changed := map[string]bool{
			"storage": earlier.Storage(id) != "",
			"guest":   earlier.MayFree(id),
			"account": earlier.Changes(x.Node + "/account"),
			"export":  x.earlier.May(forecast.Opaque) || x.earlier.Some(editsExports),
			"key":     x.earlier.May(forecast.Opaque),
		}[kind]
		if changed {
			x.Forecast = "an earlier task may change " + name
		}
		return changed || slices.Contains(x.args.AllowInUse, name)
	})
	if len(users) == 0 {
		return nil
	}
	saw := strings.Join(slices.Sorted(maps.Values(users)), "; ")
	r := x.Refuse(saw, "a data set that nothing uses", "stop using the data set in earlier tasks")
	allowed := slices.Concat(x.args.AllowInUse, slices.Sorted(maps.Keys(users)))
	return module.WithOverride(r, permit.List("allow_in_use", allowed...))
}

// busyFunctions defines `holders PATH`, which prints who keeps a mount point or a device open, and `elsewhere NAME
// POINT`, which prints the mounts of a data set that an unmount of POINT leaves.
// `volume_holders DEVICE` asks about the devices of snapshots too.
//
//go:embed zfs_busy.sh
var busyFunctions string

// mountInTheWay is a mount below a data set that ZFS does not unmount with it; "" if there is none.
func (x *transition) mountInTheWay(name string) string {
	point := x.before.sets[name][mountedAt]
	for _, other := range x.before.sets.names() {
		if at := x.before.sets[other][mountedAt]; at != "" && under(at, point) && !slices.Contains(x.unmounted, other) {
			return at
		}
	}
	return lists.First(x.before.others, func(m otherMount) bool { return m.active && under(m.point, point) }).point
}

// checkBusy refuses what the kernel would. No permission helps against that.
func (x *transition) checkBusy(ctx context.Context) error {
	const want = "a data set that is not busy"
	var calls []string // each is a function and two arguments
	for _, name := range x.before.sets.from(x.args.Name) {
		at := x.now.sets[name][mountedAt]
		if slices.Contains(x.unmounted, name) {
			if inner := x.mountInTheWay(name); inner != "" {
				saw := fmt.Sprintf("%s is busy: %s is mounted in it", name, inner)
				return x.unlessEarlier(0, x.Refuse(saw, want, "remove that mount first"))
			}
			calls = append(calls, "holders", at, "")
		}
		snapshot := lists.First(x.before.others, func(m otherMount) bool {
			return m.active && strings.HasPrefix(m.source, name+"@")
		})
		switch {
		case x.after.sets[name] == nil && snapshot.active:
			saw := fmt.Sprintf("%s is busy: it is mounted on %s", snapshot.source, snapshot.point)
			return x.unlessEarlier(0, x.Refuse(saw, want, "unmount the snapshot first"))
		case x.losesDevice(name):
			calls = append(calls, "volume_holders", volumeFolder+name, "")
		case x.after.sets[name] == nil:
			calls = append(calls, "elsewhere", name, at)
		case x.becomes(name, "readonly", "on"):
			calls = append(calls, "holders", at, "writers")
		}
	}
	if len(calls) == 0 {
		return nil
	}
	const each = `while [ $# -gt 0 ]; do [ -z "$2" ] || "$1" "$2" "$3"; shift 3; done`
	out, err := x.ask(ctx, "# find who keeps data sets busy\n"+busyFunctions+each, calls...)
	if err != nil || out == "" {
		return err
	}
	r := x.Refuse("the data set is busy: "+strings.ReplaceAll(out, "\n", "; "), want, "stop using the data set first")
	if forecast.Of(x.Target).May(forecast.Guests|forecast.Moves) || len(x.before.others) < len(x.now.others) {
		x.Forecast = "the data set is busy, but an earlier task may free it"
		return nil
	}
	return x.unlessEarlier(forecast.Services|forecast.Drains|forecast.Reboots, r)
}
