package guestconf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// rounding is how much larger than asked a storage may make a volume: LVM rounds to extents of 4 MiB, and DRBD adds
// its metadata.
const rounding = 8 << 20

// fixedProperties describe the content of a volume, so changing them in the config would be wrong.
var fixedProperties = map[string]string{"efidisk0": "pre-enrolled-keys", "tpmstate0": "version"}

// drive compares a disk, a CD-ROM drive or a mount point.
func (c *comparison) drive(key string, w wish) {
	f := formatOf(c.have.Kind, key)
	have := f.parse(c.have.latest(key))
	volume := have[f.bare]
	have["size"] = c.have.size(key)
	switch {
	case family(key) == "unused", w.gone() && w.volume != "" && w.volume != volume:
		c.destroyUnused(key, w)
	case volume == "" && w.gone():
	case volume == "":
		c.newDrive(key, w)
	case isCloudInit(volume):
		c.refuse(key+" is the cloud-init drive", "another slot, because pxrun never replaces or removes the cloud-init drive", "use another slot")
	case w.cdrom != (have["media"] == "cdrom"):
		c.refuse(key+" contains "+volume, "the same drive type, because pxrun never converts between a disk and a CD-ROM drive",
			`use another slot, or free this slot first: add a disk or cdrom block for the existing drive, with ensure = "absent"`)
	case w.gone():
		c.removeDrive(key, w, volume)
	case c.sameVolume(key, w, have, volume):
		c.update(key, w, nil)
		c.grow(key, w, have, volume)
	}
	if c.have.Kind == guest.CT && c.Set[key] != "" {
		c.unprotected(key)
	}
}

// sameVolume refuses what would need another volume.
func (c *comparison) sameVolume(key string, w wish, have properties, volume string) bool {
	fixed := fixedProperties[key]
	switch {
	case w.volume != "" && w.volume != volume, w.Storage != "" && storageOf(volume) == "":
		c.refuse(key+" contains "+volume, "the declared volume, but pxrun never replaces a volume",
			`use another slot, or detach the volume first with ensure = "detached"`)
	case w.Storage != "" && w.Storage != storageOf(volume) && c.env.Fresh:
		c.refuse(fmt.Sprintf("the clone's %s is on %s, not on %s", key, storageOf(volume), w.Storage),
			"the declared storage, but pxrun never replaces a volume",
			fmt.Sprintf("remove the \"storage\" argument from the block, or create a full clone with full = true and storage = %q", w.Storage))
	case w.Storage != "" && w.Storage != storageOf(volume):
		c.refuse(fmt.Sprintf("%s is on %s, not on %s", key, storageOf(volume), w.Storage), "the declared storage, but pxrun never replaces a volume",
			fmt.Sprintf("move the volume first with a move_disk task: guest = %d, disk = %q, storage = %q", c.env.ID, key, w.Storage))
	case w.props[fixed] != "" && !c.same(key, fixed, have[fixed], w.props[fixed]):
		c.refuse(fmt.Sprintf("%s was not created with %s=%s", key, fixed, w.props[fixed]),
			"the current value: pxrun never replaces an EFI disk or a TPM, because it may contain keys",
			fmt.Sprintf("remove the argument, or delete the volume and its data first with %s --delete %s", c.command("set"), key))
	default:
		return true
	}
	return false
}

func (c *comparison) grow(key string, w wish, have properties, volume string) {
	size, wanted := guest.ParseSize(have["size"]), w.Size.bytes()
	switch {
	case w.Size == "", size >= wanted && size-wanted < rounding && have["size"] != "":
	case newVolume.MatchString(volume): // pending, and not allocated yet
	case storageOf(volume) == "":
		c.refuse(key+" is the path "+volume, "a storage volume, because a path cannot be resized", "remove the size argument")
	case have["size"] == "" && !c.env.Fresh:
		c.refuse("the config has no size for "+key, "a known size, to make sure that the volume does not shrink",
			fmt.Sprintf("run %s rescan --vmid %d", c.have.Kind.Tool(), c.env.ID))
	case size == 0 && have["size"] != "" && c.have.Kind == guest.VM:
		c.refuse(key+" has the size 0, possibly because of an empty or damaged image", "a disk with content",
			"check the image with qemu-img info, then create the disk again")
	case size == 0 && have["size"] != "":
		c.refuse(key+" has no size limit", "no \"size\" argument, because a volume cannot shrink", "remove the size argument")
	case size > wanted:
		c.refuse(fmt.Sprintf("%s has a size of %s, which is more than %s", key, sizeOf(size), w.Size), string(w.Size)+", but a volume cannot shrink",
			fmt.Sprintf("set size = %q, or add a smaller volume and copy the data in the guest", sizeOf(size)))
	case volume != c.have.volume(key, c.have.Current[key]):
		c.refuse(key+" is attached only at the next start", "a volume that is attached before it is resized",
			"restart the guest first with "+c.command("reboot"))
	case config.Bool(c.have.Current["template"]):
		c.refuse(fmt.Sprintf("%s of this template has a size of %s", key, sizeOf(size)), "the current size, because template volumes are read-only",
			fmt.Sprintf("set size = %q here and set the larger size in the clones. Alternatively, create a template with another id", sizeOf(size)))
	default:
		c.Resize = append(c.Resize, Resize{Disk: key, Size: string(sizeOf(wanted))})
		c.field(key+".size", have["size"], string(sizeOf(wanted)), Now)
		c.carrySize(key, sizeOf(wanted))
	}
}

// carrySize sets a VM's grown disk again, which makes Proxmox VE read its size. A resize leaves the old size in a
// pending value, the next start puts that into the config, and a resize to the real size writes nothing.
func (c *comparison) carrySize(key string, size Size) {
	if f := formatOf(c.have.Kind, key); c.have.Kind == guest.VM && !c.env.Fresh {
		p := f.parse(cmp.Or(c.Set[key], c.have.Next[key]))
		p["size"] = string(size)
		c.Then[key] = f.print(p)
	}
}

// newDrive fills an empty slot.
func (c *comparison) newDrive(key string, w wish) {
	f, p := formatOf(c.have.Kind, key), c.driveDefaults(key, w)
	storage, size := w.Storage, w.Size
	switch {
	case fixedProperties[key] != "":
		storage, size = cmp.Or(storage, c.firstStorage()), "1G" // the number is ignored
	case key == "rootfs":
		size = cmp.Or(size, "8G")
	}
	switch {
	case w.cdrom:
	case family(key) == "mp" && w.props["mp"] == "":
		c.refuse("there is no "+key, "a path for the new mount point", "set the path argument in the mount block")
		return
	case w.volume != "":
		other := cmp.Or(c.holder(c.have.Current, w.volume, key), c.holder(c.have.Next, w.volume, key))
		if other != "" && storageOf(w.volume) != "" {
			c.refuse(w.volume+" is attached as "+other+", not as "+key, "a volume that is attached to only one slot",
				`detach the volume first with ensure = "detached"`)
			return
		}
		p[f.bare] = w.volume
	case storage == "" || w.image == "" && (size == "" || size.bytes() == 0 && c.have.Kind == guest.VM):
		c.refuse("there is no "+key, "a storage, and a size or an image, for the new volume", "set \"storage\" and \"size\" in the volume's block")
		return
	case w.image != "":
		p[f.bare], p["import-from"] = storage+":0", w.image
	default:
		p[f.bare] = storage + ":" + decimal(float64(size.bytes())/(1<<30))
	}
	c.update(key, w, p)
	if w.Size != "" && (w.image != "" || w.volume != "") {
		c.Resize = append(c.Resize, Resize{Disk: key, Size: string(sizeOf(size.bytes()))})
		c.field(key+".size", "", string(sizeOf(size.bytes())), Now)
		if c.when(key, p) != Now {
			c.refuse(key+" is attached only at the next start", "a volume that is attached before it is resized",
				"remove the size argument until the guest has restarted, or stop the guest first with "+c.command("shutdown"))
		}
	}
}

func (c *comparison) driveDefaults(key string, w wish) properties {
	switch name := family(key); {
	case w.cdrom:
		return properties{"file": "none", "media": "cdrom"}
	case name == "efidisk":
		return properties{"efitype": "4m", "pre-enrolled-keys": "1"}
	case name == "tpmstate":
		return properties{"version": "v2.0"}
	case w.volume != "" && storageOf(w.volume) == "", name == "rootfs":
		return properties{}
	case name == "mp":
		return properties{"backup": "1"}
	case name == "virtio", name == "scsi" && c.after("scsihw") == "virtio-scsi-single":
		return properties{"discard": "1", "iothread": "1", "format": w.format}
	}
	return properties{"discard": "1", "format": w.format}
}

// disks are the keys of a VM's disks after the edit, in the order of their buses and numbers.
func (c *comparison) disks() (keys []string) {
	for _, name := range families["disk"] {
		for n := range formats[guest.VM][name].slots {
			key := fmt.Sprint(name, n)
			w, declared := c.want.wishes[key]
			if have := c.have.Next[key]; (declared || have != "") && !w.gone() && !w.cdrom && !strings.Contains(have, "media=cdrom") {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

func (c *comparison) firstStorage() string {
	for _, key := range c.disks() {
		w := c.want.wishes[key]
		if storage := cmp.Or(storageOf(c.have.volume(key, c.have.Next[key])), w.Storage, storageOf(w.volume)); storage != "" {
			return storage
		}
	}
	return ""
}

func (c *comparison) removeDrive(key string, w wish, volume string) {
	// Proxmox VE only forgets a path, or a volume of another guest.
	owned := !w.cdrom && storageOf(volume) != "" && strings.Contains(guest.Volume{File: volume}.Name(), fmt.Sprintf("-%d-", c.env.ID))
	if c.have.Next[key] != "" {
		c.unprotected(key)
	}
	switch {
	case !owned:
		c.remove(key, "")
	case w.ensure == detached:
		c.remove(key, "detached")
	case c.have.Next[key] == "" || c.when(key, nil) != Now || volume != c.have.volume(key, c.have.Current[key]):
		c.refuse(key+" cannot be detached before the next start", "a volume that is detached before it is destroyed",
			fmt.Sprintf(`stop the guest first with %s, or set ensure = "detached"`, c.command("shutdown")))
	default:
		c.remove(key, "destroyed")
		c.destroy(key, volume)
	}
}

func (c *comparison) destroyUnused(key string, w wish) {
	if w.ensure == absent && c.have.Unused(w.volume) != "" {
		c.unprotected(key)
		c.field(c.have.Unused(w.volume), w.volume, "destroyed", Now)
		c.destroy(key, w.volume)
	}
}

func (c *comparison) destroy(key, volume string) {
	for _, name := range sorted(c.have.Snapshots) {
		if c.holder(c.have.Snapshots[name], volume, "") != "" {
			c.refuse(fmt.Sprintf("the snapshot %s needs %s", name, volume), "a volume that is not in use, so that it can be destroyed",
				fmt.Sprintf(`delete the snapshot first with %s %s, or set ensure = "detached"`, c.command("delsnapshot"), name))
			return
		}
	}
	other := c.holder(c.have.Next, volume, key)
	for slot, w := range c.want.wishes {
		if w.volume == volume && w.ensure != absent {
			other = slot
		}
	}
	if other != "" {
		c.refuse(fmt.Sprintf("%s needs %s", other, volume), "a volume that is not in use, so that it can be destroyed",
			fmt.Sprintf(`set ensure = "detached" for %s`, key))
	} else if !slices.ContainsFunc(c.Destroy, func(v Volume) bool { return v.ID == volume }) {
		c.Destroy = append(c.Destroy, Volume{Slot: key, ID: volume})
	}
}

// holder is a slot, other than except, that a volume is attached to.
func (c *comparison) holder(values map[string]string, volume, except string) string {
	for _, key := range sorted(values) {
		if key != except && family(key) != "unused" && formatOf(c.have.Kind, key).drive && c.have.volume(key, values[key]) == volume {
			return key
		}
	}
	return ""
}

func (c *comparison) unprotected(key string) {
	if config.Bool(c.have.Current["protection"]) {
		c.refuse("the guest is protected", "an unprotected guest, which Proxmox VE requires for this change of "+key,
			"run with protection = false first, and change "+key+" afterwards")
	}
}
