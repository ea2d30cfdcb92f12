package system

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// noteUnmounted begins a read. It defines `note DIR`, which prints the note "unmounted" if DIR is below a mount point
// where nothing is mounted.
var noteUnmounted = safefile.Unmounted + `note() { ! unmounted "$1" || echo "unmounted $bare"; }
`

// noteShare follows need_shares, which lists the host's shares in $stops. It prints the note "share" if $p is on one.
const noteShare = `at=$p
while [ -n "${stops-}" ] && [ -n "$at" ]; do
	case $stops in *"<$at>"*) echo share yes; break ;; esac
	at=${at%/*}
done
`

// cutNote takes a line with a name and a value from the start of an output. The value is "" without it.
func cutNote(out, name string) (value, rest string) {
	line, noted := strings.CutPrefix(out, name+" ")
	if !noted {
		return "", out
	}
	value, rest, _ = strings.Cut(line, "\n")
	return value, rest
}

// needShares refuses a file whose read has ended at a dead share.
func needShares(file string, out []byte) error {
	point, _ := cutNote(string(out), "dead")
	if point == "" {
		return nil
	}
	return &module.Refusal{
		Gate: "read " + file, Saw: "the share at " + point + " does not respond", Want: "file systems that respond",
		Look: "findmnt", Fix: "bring the share's server back online",
	}
}

// needMount refuses to write a file below a mount point where nothing is mounted. point is the one that the host has
// now, if any. If an earlier task may change that, it returns the reason for a forecast instead.
func needMount(t module.Target, gate, file, point string) (coming string, err error) {
	earlier := forecast.Of(t)
	point = cmp.Or(point, forecast.BesidesFiles(t).On(t.Host().Name).BareAbove(file))
	if point == "" {
		return "", nil
	}
	mounts := func(c forecast.Change) bool {
		if _, known := forecast.Value[forecast.MountPoints](c); known {
			return c.MayMount(point)
		}
		return changesMounts(c)
	}
	unforeseen := earlier.May(forecast.Storages) || earlier.Awaits(forecast.Mounts|forecast.Opaque)
	if unforeseen || earlier.On(t.Host().Name).Some(mounts) {
		return "an earlier task may mount " + point, nil
	}
	fix := "mount the file system first. If the mount is no longer needed, remove it from /etc/fstab, the mount units and the storages. " +
		"For a ZFS data set: zfs mount -l NAME, or zfs set canmount=off NAME. For a pool: zpool import NAME. " +
		"Then recreate the file system's bind mounts. Use rbind for a bind mount of a parent directory"
	if onPmxcfs(point) {
		fix = "start pve-cluster.service"
	}
	return "", &module.Refusal{
		Host: t.Host().Name, Gate: gate, Saw: point + " is not mounted, so the write would go to the underlying file system",
		Want: "a mounted file system", Look: "findmnt " + point, Fix: fix,
	}
}

// needWritable refuses to change a file on a data set that earlier tasks leave read-only.
func needWritable(t module.Target, gate, file string) error {
	earlier := forecast.BesidesFiles(t).On(t.Host().Name)
	point := earlier.ReadOnlyAbove(file)
	if point == "" || earlier.May(forecast.Opaque) || t.Situation().Comparing {
		return nil
	}
	return &module.Refusal{
		Host: t.Host().Name, Gate: gate, Saw: point + " would be read-only after the earlier tasks",
		Want: "a writable file system", Fix: "keep the \"readonly\" property off until this task has run",
	}
}

// plannedBelow is something that earlier tasks write or mount in a directory; "" if there is nothing.
func plannedBelow(t module.Target, dir string) string {
	earlier := forecast.Of(t).On(t.Host().Name)
	found := earlier.WrittenBelow(dir)
	for _, points := range forecast.Each[forecast.MountPoints](earlier) {
		if slices.Contains(points.Freed, dir) {
			found = nil
		}
		for _, point := range slices.Concat(points.Mounted, points.Bare) {
			if strings.HasPrefix(point+"/", dir+"/") {
				found = append(found, point)
			}
		}
	}
	if len(found) == 0 {
		return ""
	}
	return found[0] + ", which an earlier task creates"
}

// changesMounts reports whether a change may mount or unmount something, or alter what is declared to be mounted.
func changesMounts(p forecast.Change) bool {
	if e, ok := forecast.Value[edit](p); ok {
		return e.path == fstab || e.path == "/etc/crypttab" || strings.HasPrefix(e.path, "/etc/systemd/system/")
	}
	return p.Does(forecast.Mounts | forecast.Opaque)
}
