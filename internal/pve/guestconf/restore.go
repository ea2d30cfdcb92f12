package guestconf

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Restoration is what a restore makes of the config in a backup (qemu-server 9.2.6, QemuServer.pm,
// restore_update_config_line; pve-container 6.1.10, API2/LXC.pm, create_vm).
type Restoration struct {
	// Config is the guest's at the end, with the limits of After.
	Config Config
	// Sizes are the most bytes that its volumes take, by storage.
	Sizes map[string]int64
	// Outside are the slots whose data the backup does not hold.
	Outside []string
	Passed  []Passed
	// Params are parameters of the restore. Then are options that it cannot set, and Moves the storages of the slots
	// that it cannot put there itself.
	Params, Then, Moves map[string]string
}

// Redirect leads storages and bridges to others. The key "*" stands for all that have no key.
type Redirect struct {
	Storages, Bridges map[string]string
	// LUNs are the storages that cannot make a volume. Spare takes the disks of a guest that has no other storage.
	LUNs  []string
	Spare string
}

func redirect(to map[string]string, name string) string { return cmp.Or(to[name], to["*"], name) }

// newVolumeOf is a volume that a restore makes.
type newVolumeOf struct {
	slot, from, to string
	size           int64
	cloudInit      bool
}

// Archived parses the config in a backup. slots are the disks of a VM that the backup holds.
func Archived(kind guest.Kind, text string) (c Config, slots []string) {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		if hint, ok := strings.CutPrefix(line, "#qmdump#map:"); ok {
			slot, _, _ := strings.Cut(hint, ":")
			slots = append(slots, slot)
		} else if !strings.HasPrefix(line, "#qmdump#") && !strings.HasPrefix(line, "#vzdump#") {
			kept.WriteString(line)
		}
	}
	values := Parse(kind, kept.String()).Current
	maps.DeleteFunc(values, func(key, _ string) bool { return family(key) == "unused" || key == "lock" || key == "parent" })
	return Config{Kind: kind, File: guest.File{Current: values, Next: values}}, slots
}

// Restore foresees the restore of a backup with a config. A storage that want declares comes before a redirection.
func Restore(kind guest.Kind, id int, text string, want Want, to Redirect) Restoration {
	c, archived := Archived(kind, text)
	r := Restoration{
		Config: c, Sizes: map[string]int64{}, Params: map[string]string{}, Then: map[string]string{}, Moves: map[string]string{},
	}
	var volumes []newVolumeOf
	for _, key := range sorted(c.Next) {
		f := formatOf(kind, key)
		p := f.parse(c.Next[key])
		from, cloudInit := storageOf(p[f.bare]), f.drive && isCloudInit(p[f.bare])
		switch {
		case f.nic && p["bridge"] != "" && p["bridge"] != redirect(to.Bridges, p["bridge"]):
			p["bridge"] = redirect(to.Bridges, p["bridge"])
			c.Next[key], r.Params[key] = f.print(p), f.print(p)
		case !f.drive, p["media"] == "cdrom" && !cloudInit:
		case cloudInit, slices.Contains(archived, key), kind == guest.CT && from != "":
			v := newVolumeOf{key, from, cmp.Or(want.wishes[key].Storage, redirect(to.Storages, from)), guest.ParseSize(p["size"]), cloudInit}
			volumes = append(volumes, v)
			if family(key) == "mp" && !config.Bool(p["backup"]) {
				r.Outside = append(r.Outside, key)
			}
		default:
			r.Outside = append(r.Outside, key)
			if kind == guest.VM && guest.OptsOutOfBackups(key, p) {
				delete(c.Next, key)
			}
		}
	}
	r.housePassed(volumes, want, to)
	r.distribute(id, want, volumes)
	return r
}

// distribute puts the volumes on their storages. A restore takes one storage for all, or else leaves a VM's disks where
// they were. Only a container's volumes can be named one by one, and then its bind mounts are not restored.
func (r *Restoration) distribute(id int, want Want, volumes []newVolumeOf) {
	if len(volumes) == 0 {
		return
	}
	c := r.Config
	largest := slices.MaxFunc(volumes, func(a, b newVolumeOf) int { return cmp.Compare(a.size, b.size) })
	several := slices.ContainsFunc(volumes, func(v newVolumeOf) bool { return v.to != largest.to })
	named := c.Kind == guest.CT && several
	asTheyWere := c.Kind == guest.VM && !slices.ContainsFunc(volumes, func(v newVolumeOf) bool { return v.to != v.from })
	if !named && !asTheyWere {
		r.Params["storage"] = largest.to
	}
	for _, v := range volumes {
		f := formatOf(c.Kind, v.slot)
		p := f.parse(c.Next[v.slot])
		switch {
		case named:
			param := maps.Clone(p)
			param[f.bare], param["size"] = v.to+":"+decimal(float64(v.size)/(1<<30)), ""
			r.Params[v.slot] = f.print(param)
		case asTheyWere, v.to == largest.to:
		case v.cloudInit:
			v.to = largest.to
		default:
			r.Moves[v.slot] = v.to
			r.Sizes[largest.to] += v.size
		}
		r.Sizes[v.to] += v.size
		passed := slices.ContainsFunc(r.Passed, func(disk Passed) bool { return disk.Slot == v.slot })
		if passed || want.wishes[v.slot].volume != p[f.bare] {
			rename(p, f.bare, v.to, id, v.slot)
		}
		c.Next[v.slot] = f.print(p)
	}
	for _, key := range r.Outside {
		if named && r.Params[key] == "" {
			r.Then[key] = c.Next[key]
		}
	}
}

// Eject empties a CD-ROM drive after the restore.
func (r *Restoration) Eject(slot string) {
	r.Then[slot], r.Config.Next[slot] = "none,media=cdrom", "none,media=cdrom"
}

// Addresses are the static IP addresses and the MAC addresses of a guest.
func (c Config) Addresses() (ips []netip.Addr, macs []string) {
	for _, key := range sorted(c.Next) {
		if f := family(key); f != "net" && f != "ipconfig" {
			continue
		}
		p := formatOf(c.Kind, key).parse(c.Next[key])
		for _, text := range []string{p["ip"], p["ip6"]} {
			if prefix, err := netip.ParsePrefix(text); err == nil {
				ips = append(ips, prefix.Addr())
			}
		}
		if mac := p["macaddr"]; mac != "" {
			macs = append(macs, strings.ToLower(mac))
		}
	}
	return ips, macs
}

// ISOs are the images that a task puts into CD-ROM drives which are empty, by slot.
func (w Want) ISOs(have Config) map[string]string {
	images := map[string]string{}
	for slot, wish := range w.wishes {
		if !wish.cdrom {
			continue
		}
		f := formatOf(w.Kind, slot)
		if image := wish.props[f.bare]; strings.Contains(image, ":iso/") && f.parse(have.Next[slot])[f.bare] == "none" {
			images[slot] = image
		}
	}
	return images
}
