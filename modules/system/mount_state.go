package system

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// mountState is what a host has at a mount point.
type mountState struct {
	table        textFile
	source, kind string // of what is mounted there; "" if nothing is
	readOnly     bool
	options      []string          // as the kernel has them
	automatic    bool              // an automounter waits there
	facts        map[string]string // see readMountPoint
	storages     []config.Section
}

// readMountPoint prints facts about the path $1 and the source $2. With $3 = absent it asks who uses the mount.
// Further arguments are the origins.
var readMountPoint = "# inspect a mount point\n" + noteUnmounted + mountPointScript

//go:embed mount_point.sh
var mountPointScript string

// readStorages fails on a node whose /etc/pve is not mounted: its storages are unknown.
const readStorages = `# read the storages
if [ -e /etc/pve/storage.cfg ]; then cat /etc/pve/storage.cfg
elif [ -d /etc/pve ] && ! mountpoint -q /etc/pve; then echo "/etc/pve is not mounted" >&2; exit 1; fi
`

func (a mountArgs) reads() []transport.Command {
	return []transport.Command{
		textProbe(fstab), {Argv: []string{"cat", "/proc/mounts"}}, {Script: readStorages, Timeout: probeLimit},
		{Script: readMountPoint, Argv: append([]string{a.Path, a.Source, a.Ensure}, a.origins()...), Timeout: probeLimit},
	}
}

// origins are the directories and files whose content the mount shows.
func (a mountArgs) origins() []string {
	if a.Ensure == "absent" || a.needsNetwork() {
		return nil
	}
	paths := []string{a.Source}
	for _, option := range a.Options {
		if name, value, _ := strings.Cut(option, "="); name == "lowerdir" || name == "upperdir" {
			paths = append(paths, strings.Split(value, ":")...)
		}
	}
	return slices.DeleteFunc(paths, func(p string) bool {
		return !strings.HasPrefix(p, "/") || strings.HasPrefix(p, "/dev/")
	})
}

// needMounts refuses a mount whose path or origin lies below a mount point where nothing is mounted.
func (a mountArgs) needMounts(t module.Target, s mountState) (coming string, err error) {
	coming, err = needMount(t, "mount "+a.Path, a.Path, s.facts["unmounted"])
	if err != nil || s.source != "" {
		return coming, err
	}
	for _, origin := range a.origins() {
		awaited, err := needMount(t, "mount "+a.Path, origin+"/", s.facts["lacks"])
		if err != nil {
			return "", err
		}
		coming = cmp.Or(coming, awaited)
	}
	return coming, nil
}

func readMount(ctx context.Context, t module.Target, a mountArgs) (mountState, error) {
	reads := a.reads()
	results, err := lookAll(ctx, t, reads)
	if late, ok := errors.AsType[*transport.TimeoutError](err); ok {
		return mountState{}, &module.Refusal{
			Host: t.Host().Name, Gate: "inspect " + a.Path, Saw: late.Error(), Want: "file systems that respond", Look: "findmnt",
			Fix: "pmxcfs or a share in this path may be hanging: bring the share's server back online, or detach the share with umount -l",
		}
	}
	if err != nil {
		return mountState{}, fmt.Errorf("cannot inspect %s: %w", a.Path, err)
	}
	s := mountState{facts: config.ParsePairs(results[3].Out(), " "), storages: storage.ParseStorages(results[2].Stdout)}
	for line := range strings.Lines(results[1].Out()) {
		f := strings.Fields(line)
		if len(f) < 4 {
			continue
		}
		switch at := config.UnescapeMount(f[1]); {
		case at == a.Path && f[2] == "autofs":
			s.automatic = true
		case strings.HasPrefix(at, a.Path+"/"):
			s.facts["holds"] = cmp.Or(s.facts["holds"], "the mount "+at)
		case at == a.Path:
			s.source, s.kind, s.readOnly = config.UnescapeMount(f[0]), f[2], strings.HasPrefix(f[3]+",", "ro,")
			s.options = strings.Split(f[3], ",")
		}
	}
	s.table, err = parseText(fstab, results[0])
	return s, errors.Join(err, results[1].Err(reads[1]), results[2].Err(reads[2]), results[3].Err(reads[3]))
}

func (a mountArgs) refuse(s mountState) *module.Refusal {
	r, verb := a.refuseMount(s), "mount "
	if a.Ensure == "absent" {
		r, verb = a.refuseUnmount(s), "unmount "
	}
	if s.facts["real"] != a.Path {
		r = &module.Refusal{Saw: "the path leads through a symbolic link to " + s.facts["real"], Fix: "use that path instead"}
	}
	if r != nil {
		r.Gate = verb + a.Path
	}
	return r
}

func (a mountArgs) refuseMount(s mountState) *module.Refusal {
	for _, one := range s.storages {
		if storage.OwnMount(one) == a.Path {
			return &module.Refusal{Saw: "Proxmox VE mounts the storage " + one.ID + " there", Fix: "choose another path"}
		}
	}
	switch {
	case s.facts["dead"] != "":
		return &module.Refusal{
			Saw: s.source + " is mounted there, and does not respond",
			Fix: `bring the share's server back online, or remove the mount with ensure = "absent"`,
		}
	case s.source == "" && s.facts["holds"] != "":
		return &module.Refusal{
			Saw: "the mount would hide " + s.facts["holds"], Want: "an empty directory", Fix: "move the files away, or choose another path",
		}
	case s.source != "" && !a.isMounted(s):
		return &module.Refusal{Saw: s.source + " is mounted there", Want: a.Source, Fix: "unmount that file system first, or choose another path"}
	case s.source != "" && a.otherType(s.kind):
		return &module.Refusal{Saw: "the file system there has the type " + s.kind, Want: a.Type, Fix: "correct the \"type\" argument"}
	}
	return nil
}

// otherType reports whether the next boot could not mount a file system with the task's type. Some types have several names.
func (a mountArgs) otherType(kind string) bool {
	family := func(t string) string { return strings.TrimRight(t, "234") }
	return slices.Contains([]string{"ext", "xfs", "btrfs", "zfs", "nfs"}, family(kind)) && family(kind) != family(a.Type) &&
		a.Type != "auto" && !binds(a.Options)
}

// otherwise says how a mount departs from its options; "" if it does not. It compares those that the kernel shows as
// they are written, for every type.
func (a mountArgs) otherwise(s mountState) string {
	lacks := slices.DeleteFunc(strings.Fields("ro noexec nosuid nodev noatime"), func(o string) bool {
		return !slices.Contains(inEffect(a.Options), o) || slices.Contains(s.options, o)
	})
	neverWritable := slices.Contains(strings.Fields("iso9660 udf squashfs erofs"), s.kind) || binds(a.Options)
	switch {
	case len(lacks) > 0:
		return "without " + strings.Join(lacks, ", ")
	case s.readOnly && !slices.Contains(inEffect(a.Options), "ro") && !neverWritable:
		return "read-only"
	}
	return ""
}

func binds(options []string) bool {
	return slices.Contains(options, "bind") || slices.Contains(options, "rbind")
}

// oldEntry is what /etc/fstab has for the path. The source is "" if the path is not listed.
func (a mountArgs) oldEntry(s mountState) (source string, options []string) {
	f := strings.Fields(lists.First(strings.Split(s.table.text, "\n"), a.lists))
	f = append(f, "", "", "", "") // the last fields are optional
	return config.UnescapeMount(f[0]), strings.Split(f[3], ",")
}

// isMounted reports whether what is mounted is the task's source. The kernel does not keep the source of some types as written.
func (a mountArgs) isMounted(s mountState) bool {
	if a.Type == "ceph" || a.Type == "tmpfs" || strings.HasPrefix(a.Type, "fuse") {
		return s.kind == a.Type
	}
	return s.facts["same"] != "" || a.hasSource(s.source)
}

// hasSource reports whether a source is the task's, apart from a trailing slash.
func (a mountArgs) hasSource(source string) bool {
	return source != "" && strings.TrimRight(source, "/") == strings.TrimRight(a.Source, "/")
}

func (a mountArgs) refuseUnmount(s mountState) *module.Refusal {
	switch listed, options := a.oldEntry(s); {
	case s.source == "":
		return nil
	case listed == "":
		return &module.Refusal{Saw: "the mount is not in /etc/fstab, so it was mounted manually or by another program", Fix: "unmount it manually or with that program"}
	case s.facts["users"] != "" && !binds(options): // fuser names the users of the whole file system
		return &module.Refusal{Saw: "the mount is in use by the processes " + words(s.facts["users"]), Fix: "stop these processes first"}
	}
	return nil
}
