package forecast

import (
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Path is what a change of a file, or of any object of the API, carries. It has File or API.
type Path struct {
	File, API string
	// Link says that the file becomes a symbolic link, through which any other path may come to exist.
	Link bool
	// Real is File with the links resolved; "" if that is not known.
	Real string
	// Exact says that the change only affects File and the directories above it, and that its other values tell how.
	Exact bool
}

// Path returns the cleaned path of the change; the zero value if it has none.
func (c Change) Path() Path {
	p, _ := Value[Path](c)
	if p.File != "" {
		p.File = path.Clean(p.File)
	}
	return p
}

// Need is something that a task lacks. Without a Name, any of its kind will do.
type Need struct {
	Thing traits.Thing
	Name  string
	// Host, if set, is the only one whose own files count.
	Host string
}

// Things that paths bring, beside those of package traits.
const (
	Unit       traits.Thing = "unit"
	Account    traits.Thing = "account" // a user or group of a host
	CPUModel   traits.Thing = "CPU model"
	AnyMapping traits.Thing = "mapping"
	Rules      traits.Thing = "firewall rules"
	Package    traits.Thing = "package"
	AptSources traits.Thing = "sources"
	AptLogin   traits.Thing = "login for sources"
	// Setup is what a node lacks for a guest where that is not known more exactly.
	Setup traits.Thing = "setup"
)

// source matches the paths that can bring a thing. A group that matches in api is the name of the thing.
type source struct {
	files, api *lazy.Regexp
	// byRemoval says that a removal counts too, such as that of a driver's blacklist.
	byRemoval bool
}

var sources = map[traits.Thing]source{
	traits.Bridge: {
		files: lazy.Compile(`^/etc/(network|systemd/network|openvswitch|pve/sdn)(/|$)`),
		api:   lazy.Compile(`^/cluster/sdn(?:/vnets/([^/]+))?$`),
	},
	traits.Storage: { // Ceph's pools and new disks can add one
		files: lazy.Compile(`^/etc/pve/storage\.cfg$`),
		api:   lazy.Compile(`^/storage(?:/([^/]+))?$|^/nodes/[^/]+/(?:ceph|disks)/`),
	},
	traits.Volume: {api: lazy.Compile(`^/nodes/[^/]+/(?:storage/|aplinfo)`)},
	traits.Path:   {api: lazy.Compile(`^/storage|^/nodes/[^/]+/(?:storage|ceph|disks)/`)},
	traits.Pool:   {files: lazy.Compile(`^/etc/pve/user\.cfg$`), api: lazy.Compile(`^/pools(?:/(.+))?$`)},
	traits.Guest: {
		files: lazy.Compile(`^/etc/pve/(.*/)?(qemu-server|lxc)/`),
		api:   lazy.Compile(`^/nodes/[^/]+/(?:qemu|lxc)(?:/(\d+)(?:/config)?|/\d+/clone.*)?$`),
	},
	traits.Device: {
		files: lazy.Compile(`^/(dev|sys|proc|boot)/|/(modprobe\.d|modules|udev|firmware)\b|` +
			`^/etc/(default|kernel|initramfs-tools|sysfs|multipath|iscsi|nvme|lvm|zfs|mdadm|fstab|crypttab)\b`),
		api:       lazy.Compile(`^/storage|^/nodes/[^/]+/disks/`),
		byRemoval: true,
	},
	AnyMapping: {
		files: lazy.Compile(`^/etc/pve/mapping/`),
		api:   lazy.Compile(`^/cluster/mapping/\w+(?:/([^/]+))?$`),
	},
	Unit:       {files: lazy.Compile(`/systemd/|/init\.d/|/etc/(fs|crypt)tab`)},
	Account:    {files: lazy.Compile(`^/etc/(passwd|group)$`)},
	CPUModel:   {files: cpuModels, api: cpuModels},
	Rules:      {files: lazy.Compile(`\.fw$`), byRemoval: true},
	Package:    {files: lazy.Compile(`/(apt|dpkg|keyrings)(/|$)|\.deb$`), byRemoval: true},
	AptSources: {files: lazy.Compile(`/etc/apt/sources\.list`), byRemoval: true},
	AptLogin:   {files: lazy.Compile(`/etc/apt/auth\.conf|/etc/subscription$`), byRemoval: true},
}

var (
	cpuModels = lazy.Compile(`cpu-models`)
	// inertFiles and inertObjects are known to give a guest nothing, whoever reads them.
	inertFiles = lazy.Compile(`^/etc/(motd|update-motd|issue|profile|bash|vim|ssh|sudoers|chrony|timezone|` +
		`rsyslog|logrotate|postfix|aliases|fail2ban|snmp)\b|/\.(ssh/|bashrc$|profile$|vimrc$)`)
	inertObjects = lazy.Compile(`^/(access|pools|cluster/(acme|backup|jobs|metrics|notifications))(/|$)`)
)

// Brings reports whether the change can meet a need through its path. One without a path does not.
func (c Change) Brings(n Need) bool {
	p := c.Path()
	ownFile := p.File != "" && !strings.HasPrefix(p.File, "/etc/pve/")
	elsewhere := ownFile && n.Host != "" && n.Host != c.Host
	from, listed := sources[n.Thing]
	switch {
	case p == Path{}, elsewhere:
		return false
	case n.Thing == Setup:
		return !inertFiles.MatchString(p.File) && !inertObjects.MatchString(p.API)
	case c.Action == module.Delete && !from.byRemoval:
		return false
	case p.API != "" && listed:
		return from.hasObject(unescaped(p.API), n.Name)
	case p.API != "": // the path of any other object ends in its name
		return strings.HasSuffix(unescaped(p.API), "/"+n.Name)
	case n.Thing == traits.Path, n.Thing == traits.Volume:
		// Only the last name is compared: links and storages lead to one folder in several ways.
		return p.Link || slices.Contains(strings.Split(p.File, "/"), path.Base(n.Name))
	}
	return from.files != nil && from.files.MatchString(p.File)
}

func (s source) hasObject(apiPath, name string) bool {
	if s.api == nil {
		return false
	}
	match := s.api.FindStringSubmatch(apiPath)
	if match == nil {
		return false
	}
	named := strings.Join(match[1:], "")
	return named == "" || name == "" || named == name
}

func unescaped(apiPath string) string {
	if plain, err := url.PathUnescape(apiPath); err == nil {
		apiPath = plain
	}
	return path.Clean(apiPath)
}

// Brings reports whether a change can meet a need through its path.
func (e Earlier) Brings(n Need) bool { return e.Some(func(c Change) bool { return c.Brings(n) }) }

// AnyFor is Any without the changes whose paths have nothing to do with a need.
func (e Earlier) AnyFor(n Need) bool {
	return e.Some(func(c Change) bool { return c.Path() == Path{} || c.Brings(n) })
}

// Activated returns the change of a file that a later unit, package or reboot on its host may read or run. Together
// they can do what a command can.
func (e Earlier) Activated() (Change, bool) {
	const readers = Services | Installs | Reboots
	written := map[string]Change{}
	for c := range e.All() {
		if c.Does(Files) && c.Brings(Need{Thing: Setup}) {
			written[c.Host] = c
		}
		if file, ok := written[c.Host]; ok && (c.Does(readers) || e.Awaits(readers)) {
			return file, true
		}
	}
	return Change{}, false
}
