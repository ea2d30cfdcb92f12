package guest

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	newDisk   = regexp.MustCompile(`^(?:([A-Za-z][A-Za-z0-9._-]*):)?(\d+(?:\.\d+)?|cloudinit)$`)
	ownVolume = regexp.MustCompile(`(vm|subvol)-\d+-[^/]+$`)
	diskName  = regexp.MustCompile(`disk-\d+`)
)

// driveOf reads an option that is a drive or a mount point in use.
func (k *kind) driveOf(key, value string) (drive, bool) {
	all := k.drivesOf(map[string]string{key: value})
	if len(all) == 0 || all[0].unused || value == "" {
		return drive{}, false
	}
	return all[0], true
}

// checkDrives refuses what is wrong with the storages of drives before any work begins.
func (c *call) checkDrives(values map[string]string) error {
	for _, d := range c.k.drivesOf(values) {
		m := newDisk.FindStringSubmatch(d.file)
		if d.opts["import-from"] != "" && (m == nil || m[2] != "0") {
			return invalid(d.key, "'import-from' requires special syntax - use <storage ID>:0,import-from=<source>")
		}
		if c.k == vm && path.IsAbs(d.file) && !strings.HasPrefix(d.file, "/dev/") && !strings.Contains(d.file, ":") {
			// The real one first looks for a volume with this path.
			return invalid(d.key, "unable to associate path '"+d.file+"' to any storage")
		}
		from, name, _ := strings.Cut(d.opts["import-from"], ":")
		from = cmp.Or(c.o.Values["import-working-storage"], from)
		if s := c.storages()[from]; strings.Contains(name, ".ova/") && s != nil && !s.holds("images") {
			return invalid(d.key, "import working storage '"+from+"' does not support 'images' content type or is not file based.")
		}
		if m == nil {
			continue
		}
		if _, err := c.diskStorage(c.k, c.storageFor(m[1])); err != nil {
			return err
		}
	}
	return nil
}

func (c *call) storageFor(given string) string { return cmp.Or(given, c.o.Values["storage"], "local") }

// attach returns a drive as it is stored, with the volume that STORAGE:GiB or STORAGE:cloudinit asks for.
func (e *editor) attach(ctx context.Context, c *call, d drive) (string, error) {
	m := newDisk.FindStringSubmatch(d.file)
	if m == nil {
		if _, _, ok := d.volume(); !ok {
			return d.with(d.file), nil
		}
		size, err := e.sizeOf(ctx, d)
		if e.k == vm {
			d.opts["size"] = formatSize(size)
		}
		return d.with(d.file), err
	}
	s, err := e.diskStorage(e.k, c.storageFor(m[1]))
	if err != nil {
		return "", err
	}
	if m[2] == "cloudinit" {
		d.opts["media"] = "cdrom"
		d.file, err = e.cloudDrive(ctx, s, d)
	} else {
		gib, _ := strconv.ParseFloat(m[2], 64) // the pattern admits numbers only
		d.file, err = e.newDisk(ctx, c, s, d, int64(gib*(1<<30)))
	}
	if err != nil {
		return "", err
	}
	delete(d.opts, "format")
	delete(d.opts, "import-from")
	if e.k == vm {
		e.say(fmt.Sprintf("%s: successfully created disk '%s'", d.key, d.with(d.file)))
	}
	return d.with(d.file), nil
}

const cloudDriveSize = 4 << 20

func (e *editor) cloudDrive(ctx context.Context, s *storage, d drive) (string, error) {
	for _, other := range slices.Concat(vm.drivesOf(e.conf.Values), vm.drivesOf(e.conf.Pending)) {
		if other.cloud && other.key != d.key {
			return "", fmt.Errorf("%s - cloud-init drive is already attached at '%s'", d.key, other.key)
		}
	}
	format := d.opts["format"]
	if s.files() {
		format = cmp.Or(format, "qcow2")
	}
	return e.allocate(ctx, s, format, cloudDriveSize, cloudName)
}

func cloudName(free string) string { return diskName.ReplaceAllString(free, "cloudinit") }

// newDisk allocates a disk, fills it from its source, and notes its size in d.
func (e *editor) newDisk(ctx context.Context, c *call, s *storage, d drive, size int64) (volume string, err error) {
	source, format := d.opts["import-from"], d.opts["format"]
	switch {
	case source != "":
		if size, err = e.sizeOf(ctx, drive{file: source}); err != nil {
			return "", err
		}
		if !s.files() && !s.chained && cmp.Or(format, "raw") != "raw" {
			e.say(fmt.Sprintf("format '%s' is not supported by the target storage '%s' - using 'raw' instead", format, s.id))
			format = "raw"
		}
	case e.k == ct:
		size = size >> 20 << 20
	case d.key == "efidisk0":
		size = map[bool]int64{true: 528 << 10, false: 128 << 10}[d.opts["efitype"] == "4m"]
		if on, _ := flag.Normalise(d.opts["pre-enrolled-keys"]); on == "1" && e.node.Release().Major() >= 9 {
			d.opts["ms-cert"] = "2023k"
		}
	case d.key == "tpmstate0":
		size = 4 << 20
	}
	size = s.rounded(size)
	d.opts["size"] = formatSize(size)
	volume, err = e.allocate(ctx, s, format, size, func(free string) string {
		if e.k == ct && size == 0 && s.files() {
			d.opts["size"], free = "0T", strings.NewReplacer("/vm-", "/subvol-", ".raw", ".subvol").Replace(free)
		}
		return s.naming(e.conf)(free)
	})
	if err != nil || source == "" {
		return volume, err
	}
	e.w.setBlank(e.id, false)
	return volume, c.fill(ctx, s, d, e.say)
}

// detach takes a drive's volume out of use: it becomes unusedN, or is destroyed.
func (e *editor) detach(ctx context.Context, key, value string, destroy bool) error {
	all := e.k.drivesOf(map[string]string{key: value})
	if len(all) == 0 || !e.owns(all[0]) {
		return nil
	}
	switch d := all[0]; {
	case d.cloud:
		delete(e.conf.Special, cloudSection)
		return e.free(ctx, d.file)
	case (destroy || d.unused) && e.conf.inSnapshot(e.k, d.file):
		return fmt.Errorf("unable to delete '%s' - volume is still in use (snapshot?)", d.file)
	case destroy || d.unused:
		return e.free(ctx, d.file)
	default:
		e.conf.Values[e.conf.freeKey("unused")] = d.file
		return e.w.images.SetImage(ctx, e.node, d.file, e.id, d.size())
	}
}

// dropUsed removes the unusedN entries of volumes that are attached.
func (e *editor) dropUsed() {
	for _, d := range slices.Concat(e.k.disksOf(e.conf.Values), e.k.disksOf(e.conf.Pending)) {
		for key, value := range e.conf.Values {
			if value == d.file && spareKey.MatchString(key) {
				delete(e.conf.Values, key)
			}
		}
	}
}

// freeKey is the first key of a family that is not taken: unused0, unused1, ….
func (c *Config) freeKey(family string) string {
	for n := 0; ; n++ {
		key := family + strconv.Itoa(n)
		if _, taken := c.Values[key]; !taken {
			return key
		}
	}
}

// allDrives are the drives of all sections of a config.
func (c *Config) allDrives(k *kind) []drive {
	out := slices.Concat(k.drivesOf(c.Values), k.drivesOf(c.Pending))
	for _, snapshot := range c.Snapshots {
		out = append(out, k.drivesOf(snapshot)...)
	}
	return out
}

// names are the names of all volumes that a config knows, with their storage and without folder and format.
func (c *Config) names(k *kind) map[string]bool {
	out := map[string]bool{}
	for _, d := range c.allDrives(k) {
		if sid, name, ok := d.volume(); ok {
			out[sid+":"+baseName(name)] = true
		}
	}
	return out
}
