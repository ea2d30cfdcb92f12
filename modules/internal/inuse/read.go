package inuse

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const readSeconds = 20

// grepAll prints lines of those of some files that exist, each behind its file's name. It skips what a user without root
// may not read: such a user can remove only own files.
func grepAll(name, pattern, files string) frame.Read {
	return frame.Read{Name: name, Seconds: readSeconds, Command: `sh -c 'set --; for f in ` + files +
		`; do [ ! -r "$f" ] || set -- "$@" "$f"; done; [ $# -eq 0 ] || grep -aHE "` + pattern + `" "$@" || [ $? -eq 1 ]'`}
}

func pathReads() []frame.Read {
	guests := grepAll("guests", `^[^#].*[ =]/`, "/etc/pve/local/qemu-server/*.conf /etc/pve/local/lxc/*.conf /etc/pve/mapping/directory.cfg")
	guests.Pmxcfs = true
	return []frame.Read{
		{Name: "mounts", Seconds: readSeconds, Command: "cat /proc/self/mountinfo"},
		{Name: "node", Seconds: readSeconds, Command: "cat /proc/sys/kernel/hostname"},
		{Name: "accounts", Seconds: readSeconds, Command: "getent passwd"},
		grepAll("tables", `^\s*[^#[:space:]]`, "/etc/fstab /etc/crypttab /proc/swaps /sys/block/loop*/loop/backing_file"),
		grepAll("units", `^\s*(What|Where)\s*=`, "/etc/systemd/system/*.mount /etc/systemd/system/*.swap /run/systemd/system/*.mount"),
		{Name: "storages", Seconds: readSeconds, Pmxcfs: true, Command: `sh -c '` + frame.ReadFile +
			`if present /etc/pve/storage.cfg && [ -r /etc/pve/storage.cfg ]; then read_file /etc/pve/storage.cfg; ` +
			`elif { [ -d /etc/pve ] || [ -d /var/lib/pve-cluster ]; } && ! mountpoint -q /etc/pve; then ` +
			`echo "/etc/pve is not mounted"; exit 1; fi'`},
		guests,
		grepAll("exports", `^\s*[^#]?/`, "/etc/exports /etc/exports.d/*.exports"),
		{Name: "keys", Seconds: readSeconds, Command: "sh -c " + shellescape.Quote(safefile.Unmounted+"key_locations 15")},
	}
}

// Read reads a host in two round trips, for questions about one path.
func Read(ctx context.Context, t module.Target, host, name string) (*Host, error) {
	return read(ctx, t, host, name, pathReads())
}

// ReadDisks reads a host in two round trips, for questions about its disks.
func ReadDisks(ctx context.Context, t module.Target, host string) (*Host, error) {
	return read(ctx, t, host, "/dev", append(pathReads(),
		frame.Read{Name: "devices", Seconds: readSeconds, Command: "lsblk -J -l -o PATH,KNAME,UUID,LABEL,PARTUUID,PARTLABEL"},
		frame.Read{Name: "groups", Seconds: readSeconds, Command: `pvs --noheadings --separator "|" -o pv_name,vg_name`},
	))
}

func read(ctx context.Context, t module.Target, host, name string, reads []frame.Read) (*Host, error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return nil, err
	}
	var h *Host
	answers, err := frame.Ask(ctx, conn, frame.Command(2*time.Minute, reads...))
	if err == nil {
		h, err = parse(answers)
	}
	if err == nil {
		err = h.resolve(ctx, conn, name)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot determine whether %s is in use: %w", name, err)
	}
	return h, nil
}

func parse(a frame.Answers) (*Host, error) {
	if why := a.Missing("mounts", "node", "accounts", "tables", "units"); why != "" || a.Get("mounts").RC != 0 {
		return nil, errors.New(cmp.Or(why, "/proc is not mounted"))
	}
	h := &Host{links: map[string]string{}, groups: map[string]string{}}
	h.addMounts(string(a.Text("mounts")))
	h.addTables(string(a.Text("tables")))
	h.addUnits(string(a.Text("units")))
	h.addAccounts(string(a.Text("accounts")))
	h.addExports(string(a.Text("exports")))
	h.addKeys(string(a.Text("keys")))
	if a.Get("keys").RC != 0 {
		const saw = "the path may contain the key of a data set (cannot check: zfs list does not respond)"
		h.uses = append(h.uses, Use{Kind: "key", Name: "key unknown", Saw: saw})
	}
	h.addGuests(string(a.Text("guests")))
	if text := a.Text("storages"); len(text) > 0 || h.mountOf("/etc/pve").point == "/etc/pve" {
		node, _, _ := strings.Cut(strings.TrimSpace(string(a.Text("node"))), ".")
		h.addStorages(text, node)
		h.addMappings(string(a.Text("guests")), node)
	}
	if why := a.Missing("storages", "guests"); why != "" {
		h.uses = append(h.uses, Use{Kind: "unknown", Name: "unknown", Saw: "a storage or a guest may use the path; pxrun cannot check this because " + why})
	}
	if !a.Has("devices") {
		return h, nil
	}
	if why := a.Missing("devices", "groups"); why != "" {
		return nil, errors.New(why)
	}
	h.groups = config.ParsePairs(string(a.Text("groups")), "|")
	var list struct{ BlockDevices []device }
	err := json.Unmarshal(a.Text("devices"), &list)
	h.devices = list.BlockDevices
	return h, err
}

// mayHang reports whether a file system waits for a server or a daemon, or mounts one when it is looked at.
func mayHang(kind string) bool {
	driver, _, _ := strings.Cut(kind, ".")
	return shares.Is(kind) || driver == "fuse" || driver == "autofs"
}

// linksScript prints the location and the text of each link on the way to some paths. It takes the mount points of
// shares, the folder in question, and the paths. It enters only the shares on the way to that folder.
var linksScript = "# read links\n" + shares.Walk + `show() { printf '%s\n' "$1" "$2"; }
stops=$1
while walk "$2" :; do enter; done
shift 2
for name; do walk "$name" show; done
exit 0`

// resolve reads the links on the way to each path. It stays out of shares, unless the path in question is on them.
func (h *Host) resolve(ctx context.Context, conn transport.Conn, name string) error {
	var stops strings.Builder
	for _, m := range h.mounts {
		if mayHang(m.kind) {
			stops.WriteString("<" + m.point + ">")
		}
	}
	paths := map[string]bool{name: true}
	for _, u := range h.uses {
		if path.IsAbs(u.target) {
			paths[u.target] = true
		}
	}
	argv := append([]string{stops.String(), path.Dir(name)}, slices.Sorted(maps.Keys(paths))...)
	c := transport.Command{Script: linksScript, Argv: argv, Timeout: readSeconds * time.Second}
	r, err := conn.Run(ctx, c)
	if err != nil {
		return fmt.Errorf("%w; the path may be on a share that does not respond (check: findmnt)", err)
	}
	lines := strings.Split(string(r.Stdout), "\n")
	if r.Exit != 0 || len(lines)%2 == 0 {
		return fmt.Errorf("cannot read the symbolic links in the path: %s", r.Stderr)
	}
	for pair := range slices.Chunk(lines[:len(lines)-1], 2) {
		h.links[pair[0]] = pair[1]
	}
	return nil
}
