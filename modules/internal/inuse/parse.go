package inuse

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// add notes a use, if its target is a path or a tag. format has a %s for the target.
func (h *Host) add(kind, id, target string, r reach, format string) {
	name := target
	if byID, ok := strings.CutPrefix(target, "ID="); ok {
		target = "/dev/disk/by-id/" + byID
	}
	if path.IsAbs(target) {
		target = path.Clean(target)
	} else if !strings.Contains(target, "=") {
		return
	}
	saw := strings.Replace(format, "%s", name, 1)
	h.uses = append(h.uses, Use{Kind: kind, Name: kind + " " + id, Saw: saw, target: target, reach: r})
}

// addKey notes the use of a file as the key of some data.
func (h *Host) addKey(kind, id, file, opens, format string) {
	h.add(kind, id, file, folder, format)
	if path.IsAbs(file) && !within(file, "/dev") {
		h.uses[len(h.uses)-1].opens = opens
	}
}

// fields splits a line of a table of mounts, and fills it up to n fields.
func fields(line string, n int) []string {
	f := strings.Fields(line)
	for i := range f {
		f[i] = config.UnescapeMount(f[i])
	}
	return append(f, make([]string, max(0, n-len(f)))...)
}

// pathOption finds the mount options that name paths.
var pathOption = lazy.Compile(`(?:^|,)(?:credentials|secretfile|lowerdir|upperdir|workdir)=([^,]+)`)

// addNeeds notes the source of a mount, and the paths in its options.
func (h *Host) addNeeds(point, source, options, saw string) {
	if !strings.HasPrefix(source, "//") { // a share of Windows
		h.add("mount", point, source, folder, saw)
	}
	for _, m := range pathOption.FindAllStringSubmatch(options, -1) {
		for _, name := range append(strings.Split(m[1], ":"), m[1]) {
			h.add("mount", point, name, folder, saw)
		}
	}
}

func (h *Host) addMounts(text string) {
	for line := range strings.Lines(text) {
		place, system, _ := strings.Cut(line, " - ")
		p, s := fields(place, 5), fields(system, 3)
		m := mount{device: p[2], root: p[3], point: p[4], kind: s[0], source: s[1]}
		if _, export, ok := strings.Cut(m.source, ":/"); ok && strings.HasPrefix(m.kind, "nfs") && m.root == "/" {
			m.root += export // NFS always gives / as the root, and the folder in the source
		}
		h.mounts = append(h.mounts, m)
		h.add("mount", m.point, m.point, folder, "the path contains the files of the mount %s")
		h.addNeeds(m.point, m.source, s[2], "%s is mounted on "+m.point)
	}
}

// anyDevice finds devices anywhere in an entry: options name those of journals, keys and dependencies.
var anyDevice = lazy.Compile(`(PART)?(UUID|LABEL)=[^\s,:]+|/dev/[^\s,]+`)

// addTables reads lines of fstab, crypttab, /proc/swaps and the loop devices, each behind the name of its file.
func (h *Host) addTables(text string) {
	for line := range strings.Lines(text) {
		file, line, _ := strings.Cut(line, ":")
		f := fields(line, 4)
		kind, id := "swap", f[0]
		switch {
		case file == "/etc/crypttab":
			kind = "crypt"
			h.add(kind, id, f[1], folder, file+" opens %s as "+id)
			h.addKey(kind, id, f[2], "crypt device "+id, file+" has %s as the key of "+id)
		case file == "/proc/swaps":
			h.add(kind, id, f[0], folder, "%s is in use as swap")
		case file != "/etc/fstab":
			loop := path.Base(path.Dir(path.Dir(file)))
			h.add("loop", loop, strings.TrimSpace(line), folder, "%s is the backing file of /dev/"+loop)
		case f[2] == "swap":
			h.add(kind, id, f[0], folder, file+" has %s as swap")
		default:
			kind, id = "mount", path.Clean(f[1])
			h.add(kind, id, id, folder, file+" has a mount on %s")
			h.addNeeds(id, f[0], f[3], file+" needs %s for "+id)
		}
		if entry, _, _ := strings.Cut(line, " #"); strings.HasPrefix(file, "/etc/") {
			for _, name := range anyDevice.FindAllString(entry, -1) {
				h.add(kind, id, name, folder, file+" names %s in the entry of "+id)
			}
		}
	}
}

// addUnits reads the lines What= and Where= of mount and swap units, each behind the name of its file.
func (h *Host) addUnits(text string) {
	var units []string
	settings := map[string]string{}
	for line := range strings.Lines(text) {
		file, line, _ := strings.Cut(line, ":")
		key, value, _ := strings.Cut(line, "=")
		units, settings[file+strings.TrimSpace(key)] = append(units, file), strings.TrimSpace(value)
	}
	for _, file := range slices.Compact(units) {
		what, where := settings[file+"What"], settings[file+"Where"]
		if where == "" {
			h.add("swap", what, what, folder, file+" has %s as swap")
			continue
		}
		h.add("mount", where, where, folder, file+" has a mount on %s")
		h.addNeeds(where, what, "", file+" needs %s for "+where)
	}
}

// addKeys reads the names and key locations of data sets.
func (h *Host) addKeys(text string) {
	for line := range strings.SplitSeq(text, "\n") {
		if name, file, ok := strings.Cut(line, "\tfile://"); ok {
			h.addKey("key", name, file, "data set "+name, "%s is the key of the data set "+name)
		}
	}
}

var exportLine = lazy.Compile(`(?m)^([^:\n]+):\s*(?:"([^"]+)"|(\S+))`)

// addExports reads the entries of NFS exports, each behind the name of its file. ZFS moves its own with their data sets.
func (h *Host) addExports(text string) {
	for _, m := range exportLine.FindAllStringSubmatch(text, -1) {
		file, dir := m[1], path.Clean(config.UnescapeMount(m[2]+m[3]))
		if path.Base(file) != "zfs.exports" {
			h.add("export", dir, dir, folder, file+" exports %s")
		}
	}
}

func (h *Host) addAccounts(text string) {
	for line := range strings.Lines(text) {
		if f := strings.Split(line, ":"); len(f) == 7 {
			h.add("account", f[0], f[5], folder, "%s is the home directory of "+f[0])
		}
	}
}

var (
	guestDevice = lazy.Compile(`^((` + diskkey.All + `|dev)\d*|args|lxc\.mount\.entry)$`)
	guestPath   = lazy.Compile(`(?:^|\b(?:file|filename|volume|path)=)(/[^,]*)`)
	// readOnlyOption matches the option of a mount point, a disk or an lxc.mount.entry.
	readOnlyOption = lazy.Compile(`^(lxc\.mount\.entry.*[ ,]ro|\w+\d:.*,ro=1)([,\s]|$)`)
)

// addGuests reads the lines with paths of guests' configurations, each behind the name of its file.
func (h *Host) addGuests(text string) {
	for line := range strings.Lines(text) {
		file, line, _ := strings.Cut(line, ":")
		i := strings.IndexAny(line, ":=")
		if i < 0 || !guestDevice.MatchString(strings.TrimSpace(line[:i])) {
			continue
		}
		id, values := strings.TrimSuffix(path.Base(file), ".conf"), []string{strings.TrimSpace(line[i+1:])}
		if strings.HasPrefix(line, "args") || strings.HasPrefix(line, "lxc.") {
			values = fields(values[0], 0)
		}
		for _, value := range values {
			for _, m := range guestPath.FindAllStringSubmatch(value, -1) {
				h.add("guest", id, m[1], content, "%s is passed to guest "+id)
				h.uses[len(h.uses)-1].readOnly = readOnlyOption.MatchString(line)
			}
		}
	}
}

var mappingLine = lazy.Compile(`(?m)/directory\.cfg:\s*map\s+(.*)`)

// addMappings reads the entries of directory mappings, each behind the name of its file. A VM does not start without its directory.
func (h *Host) addMappings(text, node string) {
	for _, m := range mappingLine.FindAllStringSubmatch(text, -1) {
		if entry := config.ParseProperties(m[1], ""); entry["node"] == node {
			h.add("mapping", entry["path"], entry["path"], folder, "a directory mapping offers %s to guests")
		}
	}
}

// storageFolders are where a storage keeps each kind of content, unless content-dirs says otherwise.
var storageFolders = [][2]string{
	{"images", "images"}, {"rootdir", "private"}, {"backup", "dump"}, {"iso", "template/iso"}, {"vztmpl", "template/cache"},
	{"snippets", "snippets"}, {"import", "import"},
}

func (h *Host) addStorages(text []byte, node string) {
	for _, s := range storage.ParseStorages(text) {
		if s.Type == "pbs" || s.Values["monhost"] != "" {
			_, file := storage.KeyFile(s.Type, s.ID)
			h.addKey("storage-key", s.ID, file, "storage "+s.ID, "%s is the key of the storage "+s.ID)
		}
		if !storage.DefinedOn(s, node) {
			continue
		}
		first := len(h.uses)
		saw := fmt.Sprintf("the storage %s keeps its files in %%s", s.ID)
		if group := s.Values["vgname"]; group != "" {
			h.add("storage", s.ID, "/dev/"+group, folder, "the storage "+s.ID+" keeps its volumes in the volume group "+group)
		}
		h.add("storage", s.ID, s.Values["mountpoint"], folder, saw)
		h.add("storage", s.ID, s.Values["is_mountpoint"], folder, saw)
		root := cmp.Or(s.Values["path"], storage.OwnMount(s))
		if root == "" {
			continue
		}
		h.add("storage", s.ID, root, folder, saw)
		for _, kind := range storageFolders {
			dir, r := kind[1], content
			for _, pair := range config.SplitList(s.Values["content-dirs"]) {
				if other, ok := strings.CutPrefix(pair, kind[0]+"="); ok {
					dir = other
				}
			}
			if kind[0] == "images" || kind[0] == "rootdir" { // guests' disks
				r = files
			}
			h.add("storage", s.ID, path.Join(root, dir), r, saw)
		}
		for i := first; i < len(h.uses); i++ {
			h.uses[i].NoDisks = !storage.HoldsDisks(s)
		}
	}
}
