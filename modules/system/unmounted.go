package system

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/safefile"
)

// noteUnmounted begins a read. It defines `note DIR`, which prints the note "unmounted" if DIR is below a mount point
// where nothing is mounted.
var noteUnmounted = safefile.Unmounted + `note() { ! unmounted "$1" || echo "unmounted $bare"; }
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

// needMount refuses to write below a mount point where nothing is mounted; "" is no such point. If an earlier task may
// change that, it returns the reason for a forecast instead.
func needMount(t module.Target, gate, point string) (coming string, err error) {
	if point == "" {
		return "", nil
	}
	for _, p := range t.Planned() {
		if p.Module == "storage" || p.Host == t.Host().Name && changesMounts(p) {
			return "an earlier task may mount " + point, nil
		}
	}
	fix := "mount it first; if nothing belongs there, remove it from /etc/fstab, the mount units and the storages"
	if onPmxcfs(point) {
		fix = "start pve-cluster.service"
	}
	return "", &module.Refusal{
		Host: t.Host().Name, Gate: gate, Saw: point + " is not mounted, so the write would go to the disk beneath it",
		Want: "a mounted file system", Look: "findmnt " + point, Fix: fix,
	}
}

// changesMounts reports whether a change may mount or unmount something, or alter what is declared to be mounted.
func changesMounts(p module.Planned) bool {
	if e, ok := p.Intent.(edit); ok {
		return e.path == fstab || e.path == "/etc/crypttab" || strings.HasPrefix(e.path, "/etc/systemd/system/")
	}
	return slices.Contains([]string{"mount", "local_disk", "service", "command", "script", "lua"}, p.Module)
}
