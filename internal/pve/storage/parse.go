package storage

import (
	"cmp"
	"fmt"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// ParseStorages reads storage.cfg. A storage "local" is there even if the file does not have it (reference §9).
func ParseStorages(text []byte) []config.Section {
	sections, _ := config.ParseSections(text)
	for i := range sections {
		sections[i].Type = strings.ToLower(sections[i].Type)
	}
	if _, there := config.FindSection(sections, "local"); !there {
		local := config.Section{Type: "dir", ID: "local", Values: map[string]string{
			"path": "/var/lib/vz", "content": "backup,images,iso,rootdir,snippets,vztmpl", "prune-backups": "keep-all=1",
		}}
		sections = append([]config.Section{local}, sections...)
	}
	return sections
}

// NodesOf are the nodes on which a storage may be used, of those there are.
func NodesOf(s config.Section, all []string) []string {
	only := s.List("nodes")
	if len(only) == 0 || s.ID == "local" {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(n string) bool { return !slices.Contains(only, n) })
}

// DefinedOn reports whether a storage is meant for a node, even if it is disabled.
func DefinedOn(s config.Section, node string) bool { return len(NodesOf(s, []string{node})) > 0 }

// EnabledOn reports whether a node may use a storage.
func EnabledOn(s config.Section, node string) bool { return !s.Is("disable") && DefinedOn(s, node) }

// HostOf is the name or address in a storage's server, portal or monitor, without a port or brackets.
func HostOf(server string) string {
	if host, _, err := net.SplitHostPort(server); err == nil {
		return host
	}
	return strings.Trim(server, "[]")
}

// FirstHost is HostOf for the first of a list of portals.
func FirstHost(portals string) string {
	if i := strings.IndexAny(portals, ",; "); i >= 0 {
		portals = portals[:i]
	}
	return HostOf(portals)
}

var idForm = lazy.Compile(`(?i)^[a-z][a-z0-9._-]*[a-z0-9]$`)

// CheckID says what is wrong with the name of a storage (reference §1.1).
func CheckID(id string) error {
	switch {
	case len(id) < 2:
		return fmt.Errorf("storage name %q is shorter than 2 characters", id)
	case !idForm.MatchString(id):
		return fmt.Errorf("storage name %q must start with a letter, end with a letter or digit, and have only letters, digits and . - _", id)
	}
	return nil
}

// Reference is a place in a guest's config that names a volume of a storage.
type Reference struct {
	Guest     int
	Node, Key string
	Volume    string // "local-zfs:vm-100-disk-0"
	// Replicate is false for a disk that replication is told to leave out.
	Replicate bool
}

// Storage is the name of the storage.
func (r Reference) Storage() string {
	id, _, _ := strings.Cut(r.Volume, ":")
	return id
}

// Content is the content type that the storage must allow for the guest to start; "" for an unused disk.
func (r Reference) Content() string {
	if strings.Contains(r.Volume, ":iso/") {
		return "iso"
	}
	switch strings.TrimRight(r.Key, "0123456789") {
	case "unused":
		return ""
	case "hookscript", "cicustom":
		return "snippets"
	case "rootfs", "mp":
		return "rootdir"
	case "vmstate":
		return "vm-state"
	}
	return "images"
}

func (r Reference) String() string { return fmt.Sprintf("guest %d (%s %s)", r.Guest, r.Key, r.Volume) }

// driveLine is a line of grep over all configs of guests: the file, the option, and the volume.
var driveLine = lazy.Compile(`^/etc/pve/nodes/([^/]+)/(qemu-server|lxc)/(\d+)\.conf:\s*([a-z]+\d*)\s*:\s*` +
	`(?:file=|volume=|user=|meta=|network=|vendor=)?([A-Za-z][A-Za-z0-9._-]*:|/)([^,\s]+)(.*)$`)

// ParseReferences reads the drives and snippets of all guests' configs, in snapshots too, as grep prints them.
// Those of devices and folders of a node are the paths.
func ParseReferences(text []byte) (volumes, paths []Reference) {
	for line := range strings.Lines(string(text)) {
		m := driveLine.FindStringSubmatch(strings.TrimRight(line, "\r\n"))
		if m == nil {
			continue
		}
		id, err := strconv.Atoi(m[3])
		if err != nil || id == 0 {
			continue
		}
		r := Reference{Guest: id, Node: m[1], Key: m[4], Volume: m[5] + m[6], Replicate: !strings.HasPrefix(m[6], "snippets/")}
		if options := config.ParseProperties(m[7], ""); options["replicate"] != "" && !config.Bool(options["replicate"]) || options["media"] == "cdrom" {
			r.Replicate = false
		}
		if m[5] == "/" {
			paths = append(paths, r)
		} else {
			volumes = append(volumes, r)
		}
	}
	return volumes, paths
}

// References lists who names a storage, each guest once.
func References(all []Reference, id string) []Reference {
	var out []Reference
	for _, r := range all {
		if r.Storage() == id && !slices.ContainsFunc(out, func(o Reference) bool { return o.Guest == r.Guest }) {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b Reference) int { return a.Guest - b.Guest })
	return out
}

// Row is what a node's pvestatd told last about a storage.
type Row struct {
	Time        int64 // seconds since 1970
	Total, Used int64 // bytes
}

// ParseRows reads the storages out of /etc/pve/.rrd, by node and name.
func ParseRows(text []byte) map[string]map[string]Row {
	out := map[string]map[string]Row{}
	for place, fields := range pve.RRDStorages.Rows(string(text)) {
		node, id, ok := strings.Cut(place, "/")
		if !ok || len(fields) < 3 {
			continue
		}
		var row Row
		row.Time, _ = strconv.ParseInt(fields[0], 10, 64) // U is not known
		row.Total, _ = strconv.ParseInt(fields[1], 10, 64)
		row.Used, _ = strconv.ParseInt(fields[2], 10, 64)
		if out[node] == nil {
			out[node] = map[string]Row{}
		}
		out[node][id] = row
	}
	return out
}

// State is a line of `pvesm status`.
type State struct {
	ID, Type string
	// Status is active, inactive or disabled.
	Status      string
	Total, Used int64 // KiB
}

// IsActive is false for a storage that is disabled or does not work.
func (s State) IsActive() bool { return s.Status == "active" }

// ParseStatus reads the table that `pvesm status` prints.
func ParseStatus(text []byte) []State {
	var out []State
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) < 5 || f[2] != "active" && f[2] != "inactive" && f[2] != "disabled" {
			continue
		}
		s := State{ID: f[0], Type: f[1], Status: f[2]}
		var err error
		if s.Total, err = strconv.ParseInt(f[3], 10, 64); err != nil {
			continue
		}
		if s.Used, err = strconv.ParseInt(f[4], 10, 64); err != nil {
			continue
		}
		out = append(out, s)
	}
	return out
}

// OwnMount is where Proxmox VE mounts a storage; "" if it does not.
func OwnMount(s config.Section) string {
	if !slices.Contains([]string{"nfs", "cifs", "cephfs", "glusterfs"}, s.Type) {
		return ""
	}
	return path.Clean(cmp.Or(s.Values["path"], "/mnt/pve/"+s.ID))
}
