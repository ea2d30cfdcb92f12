package guest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/memo"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
)

var (
	netKey    = lazy.Compile(`^net\d+$`)
	deviceKey = lazy.Compile(`^(usb|hostpci|serial|parallel|virtiofs)\d+$`)

	missingDataNote = lazy.Compile(`^.*` + MissingDataForm)
)

// Parse reads a guest's config. Pending changes count only where a move applies them or takes their volumes along.
func Parse(kind Kind, id int, node, text string) Guest {
	g := Guest{ID: id, Kind: kind, Node: node}
	current, _, _ := strings.Cut(text, "\n[")
	var afterMark string
	if _, afterMark, g.Unfinished = strings.Cut(current, Mark(id)); g.Unfinished {
		if found := missingDataNote.FindStringSubmatch(afterMark); found != nil {
			g.MissingData = found[1]
		}
	}
	c := sectionsOf(text)
	g.plain(c.current)
	if kind == CT {
		g.hardware(c.next())
	} else {
		g.hardware(c.current)
	}
	if kind == CT && g.Lock != "" {
		delete(c.snapshots, "vzdump") // a running backup's own snapshot ends with its lock
	}
	g.volumes(c.current, c.snapshots)
	g.Cards = cardsOf(c.current)
	g.ties(c)
	g.Pending = c.pendingKeys()
	var added Guest
	added.hardware(c.pending)
	g.PendingMapped = added.Mapped
	return g
}

// sections are the parts of a config. The values of a repeated raw LXC key are joined by line ends.
type sections struct {
	current, pending map[string]string
	cloudInit        map[string]string
	snapshots        map[string]map[string]string
	unknown          []string // names of sections
	garbled          bool     // a line is no option
}

func sectionsOf(text string) sections {
	c := sections{current: map[string]string{}, pending: map[string]string{}, snapshots: map[string]map[string]string{}}
	into := c.current
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if name, ok := strings.CutPrefix(line, "["); ok && strings.HasSuffix(name, "]") {
			name = strings.TrimSuffix(name, "]")
			into = map[string]string{}
			switch {
			case strings.EqualFold(strings.TrimPrefix(name, "pve:"), "pending"):
				into = c.pending
			case name == "special:cloudinit":
				c.cloudInit = into
			case !strings.Contains(name, ":"):
				c.snapshots[name] = into
			case !slices.Contains(knownSections, name):
				c.unknown = append(c.unknown, name)
			}
			continue
		}
		key, value, ok := cutOption(line)
		if old, repeated := into[key]; repeated && strings.HasPrefix(key, "lxc.") {
			value = old + "\n" + value
		}
		if key == "cdrom" {
			key = "ide2"
		}
		if ok {
			into[key] = value
		} else if line != "" && line[0] != '#' {
			c.garbled = true
		}
	}
	return c
}

// File is the options in a guest's config. The values of a repeated raw LXC key are joined by line ends.
type File struct {
	// Current are in effect; Next will be after the next start.
	Current, Next map[string]string
	// CloudInit has the old values of what has changed since the cloud-init drive was written, and the list "added".
	CloudInit map[string]string
	Snapshots map[string]map[string]string
}

// ParseFile reads the options of a config, without its comments.
func ParseFile(text string) File {
	c := sectionsOf(text)
	return File{Current: c.current, Next: c.next(), CloudInit: c.cloudInit, Snapshots: c.snapshots}
}

// Besides names what a config has beside its present and pending options.
func Besides(text string) (names []string) {
	c := sectionsOf(text)
	for _, name := range slices.Sorted(maps.Keys(c.snapshots)) {
		names = append(names, "snapshot "+name)
	}
	for _, name := range c.unknown {
		names = append(names, "section "+name)
	}
	if c.garbled {
		names = append(names, "lines that are not options")
	}
	return names
}

// cutOption takes "key: value" apart, and "lxc.key = value". ok is false for any other line.
func cutOption(line string) (key, value string, ok bool) {
	i := strings.IndexAny(line, ":=")
	if i < 0 {
		return "", "", false
	}
	key = strings.TrimSpace(line[:i])
	notInKey := func(r rune) bool { return (r < 'a' || r > 'z') && !strings.ContainsRune("0123456789_.-", r) }
	return key, strings.TrimSpace(line[i+1:]), key != "" && !strings.ContainsFunc(key, notInKey)
}

// next are the options after the guest's next start.
func (c sections) next() map[string]string {
	values := maps.Clone(c.current)
	maps.Copy(values, c.pending)
	for _, key := range append(config.SplitList(c.pending["delete"]), "delete") {
		delete(values, strings.TrimPrefix(key, "!"))
	}
	return values
}

// pendingKeys returns the sorted names of the options that the next start changes or deletes.
func (c sections) pendingKeys() (keys []string) {
	for key, value := range c.pending {
		if key == "delete" {
			keys = append(keys, config.SplitList(strings.ReplaceAll(value, "!", ""))...)
		} else {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// plain reads the options that are not devices.
func (g *Guest) plain(values map[string]string) {
	g.Name = values["name"]
	if g.Kind == CT {
		g.Name = values["hostname"]
	}
	g.Tags = config.SplitList(values["tags"])
	g.Lock, g.HasUID = values["lock"], strings.Contains(values["meta"], "uid=")
	g.Template, g.OnBoot = config.Bool(values["template"]), config.Bool(values["onboot"])
	g.Startup = parseStartup(values["startup"])
	const standard = 512 // MiB, of both kinds
	memory := strings.TrimPrefix(values["memory"], "current=")
	g.Memory = int64(number(memory, standard)) << 20
	g.Cores = number(values["cores"], 1)
	if g.Kind == VM {
		g.Cores *= number(values["sockets"], number(values["smp"], 1))
		g.Emulated = values["kvm"] != "" && !config.Bool(values["kvm"])
		cpu := config.ParseProperties(values["cpu"], "cputype")
		g.CPU = cpu["cputype"]
		g.Machine = values["machine"]
		g.UUID = strings.ToLower(config.ParseProperties(values["smbios1"], "")["uuid"])
		g.Clipboard = config.ParseProperties(values["vga"], "type")["clipboard"] == "vnc"
	}
}

func number(text string, otherwise int) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		return otherwise
	}
	return n
}

// hardware reads network cards and devices of the node.
func (g *Guest) hardware(values map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value := values[key]
		if netKey.MatchString(key) {
			if mac := config.ParseProperties(value, "model")["hwaddr"]; mac != "" {
				g.MACs = append(g.MACs, strings.ToLower(mac))
			}
			if bridge := config.ParseProperties(value, "model")["bridge"]; bridge != "" {
				g.Bridges = lists.AppendNew(g.Bridges, bridge)
			}
			continue
		}
		if g.Kind == CT {
			continue
		}
		family := strings.TrimRight(key, "0123456789")
		options := config.ParseProperties(value, "host")
		switch {
		case family == "virtiofs" && deviceKey.MatchString(key):
			g.Mapped = append(g.Mapped, Device{key, "directory/" + config.ParseProperties(value, "dirid")["dirid"]})
		case options["mapping"] != "" && deviceKey.MatchString(key):
			kind := map[string]string{"hostpci": "pci", "usb": "usb"}[family]
			g.Mapped = append(g.Mapped, Device{key, kind + "/" + options["mapping"]})
		case family == "usb" && options["host"] == "spice", family == "serial" && value == "socket":
		case deviceKey.MatchString(key), key == "ivshmem", key == "amd-sev", key == "intel-tdx", key == "hostpci", key == "hostusb":
			g.Devices = append(g.Devices, key)
		}
	}
}

// volumes reads what the guest keeps data on, now and in snapshots.
func (g *Guest) volumes(current map[string]string, snapshots map[string]map[string]string) {
	g.Snapshots = slices.Sorted(maps.Keys(snapshots))
	at := map[string]int{}
	for _, key := range slices.Sorted(maps.Keys(current)) {
		if v, ok := g.volume(key, current[key]); ok {
			if _, twice := at[v.File]; twice {
				continue
			}
			at[v.File] = len(g.Volumes)
			g.Volumes = append(g.Volumes, v)
		}
	}
	for _, name := range g.Snapshots {
		values := snapshots[name]
		if state := values["vmstate"]; state != "" {
			values["unused999"] = state // the memory of a snapshot is a volume too
		}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			v, ok := g.volume(key, values[key])
			// Media count in snapshots too, bind mounts do not (qemu-server 9.2.6, foreach_volid; pve-container 6.1.10, LXC/Migrate.pm).
			if !ok || g.Kind == CT && v.Storage == "" {
				continue
			}
			if i, there := at[v.File]; there {
				if g.Volumes[i].Snapshot == "" {
					g.Volumes[i].Snapshot = name
				}
				continue
			}
			v.Snapshot, v.Detached, v.Unused = name, true, false
			if key == "unused999" {
				v.Key = "vmstate"
			}
			at[v.File] = len(g.Volumes)
			g.Volumes = append(g.Volumes, v)
		}
	}
}

// OptsOutOfBackups reports whether vzdump skips a drive or mount point because of its property "backup". Only for a mount point
// is that off by default (qemu-server 9.2.6 and pve-container 6.1.10, get_backup_volumes).
func OptsOutOfBackups(key string, properties map[string]string) bool {
	backup := properties["backup"]
	return !config.Bool(backup) && (backup != "" || strings.HasPrefix(key, "mp"))
}

// volume reads one drive or mount point. A drive without a medium is none.
func (g *Guest) volume(key, value string) (Volume, bool) {
	isDrive, bare := diskkey.OfVM, "file"
	if g.Kind == CT {
		isDrive, bare = diskkey.OfContainer, "volume"
	}
	if !isDrive(key) {
		return Volume{}, false
	}
	options := config.ParseProperties(value, bare)
	v := Volume{
		Key: key, File: options[bare], CDROM: options["media"] == "cdrom", Unused: strings.HasPrefix(key, "unused"),
		Declared: config.Bool(options["shared"]), Replicate: options["replicate"] == "" || config.Bool(options["replicate"]), Size: ParseSize(options["size"]),
	}
	if v.File == "" || v.File == "none" {
		return Volume{}, false
	}
	if g.Kind == VM {
		v.Option = value
	}
	v.NotBackedUp = OptsOutOfBackups(key, options) && !strings.HasPrefix(v.File, "/")
	v.CloudInit = strings.HasSuffix(v.Name(), "-cloudinit")
	if !strings.HasPrefix(v.File, "/") {
		v.Storage, _, _ = strings.Cut(v.File, ":")
		if !strings.Contains(v.File, ":") {
			v.Storage = ""
		}
	}
	v.Format = "raw"
	if _, extension, ok := strings.Cut(v.File[strings.LastIndexByte(v.File, '/')+1:], "."); ok {
		v.Format = extension
	}
	return v, true
}

// ParseSize reads a size as configs have it: 32G, 512M, 4194304K or bytes. What cannot be read is 0.
func ParseSize(text string) int64 {
	if text == "" {
		return 0
	}
	shift := map[byte]int{'K': 10, 'M': 20, 'G': 30, 'T': 40}[text[len(text)-1]]
	if shift != 0 {
		text = text[:len(text)-1]
	}
	n, err := strconv.ParseFloat(text, 64)
	const most = float64(1 << 62)
	if err != nil || n < 0 || n*float64(int64(1)<<shift) > most {
		return 0
	}
	return int64(n * float64(int64(1)<<shift))
}

// confHeader is the line before each config in the output of head, after its "==> ".
var confHeader = lazy.Compile(`^/etc/pve/nodes/([^/]+)/(qemu-server|lxc)/(\d+)\.conf <==\r*$`)

// parsedConfigs spares an upgrade most of its parsing: it reads all configs around each migration, and few of them change.
var parsedConfigs = memo.Of[*Guest]{Limit: 20_000}

// ParseConfigs reads many configs as `head -v` prints them. The lists in the guests are shared, and must not be changed.
func ParseConfigs(text []byte) []Guest {
	var found []*Guest
	for part := range strings.SplitSeq("\n"+string(text), "\n==> ") {
		if g := parsedConfigs.Get(part, parseHeaded); g != nil {
			found = append(found, g)
		}
	}
	slices.SortStableFunc(found, func(a, b *Guest) int { return a.ID - b.ID })
	return lists.Map(found, func(g *Guest) Guest { return *g })
}

// parseHeaded returns nil for a file that is not the config of a guest.
func parseHeaded(part string) *Guest {
	header, body, _ := strings.Cut(part, "\n")
	m := confHeader.FindStringSubmatch(header)
	if m == nil {
		return nil
	}
	id, err := strconv.Atoi(m[3])
	if err != nil {
		return nil
	}
	return new(Parse(map[string]Kind{"qemu-server": VM, "lxc": CT}[m[2]], id, m[1], body))
}

// FormatBytes is a size for people: 32 GiB.
func FormatBytes(n int64) string {
	value, unit := float64(n), "B"
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if value < 1024 {
			break
		}
		value, unit = value/1024, next
	}
	if value == float64(int64(value)) {
		return fmt.Sprintf("%d %s", int64(value), unit)
	}
	return fmt.Sprintf("%.1f %s", value, unit)
}
