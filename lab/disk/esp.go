package disk

// SystemESP is the UUID of the file system on the EFI system partition that the installer made.
const SystemESP = "3C2A-91F4"

const espKind = "EFI System"

// ESP is an EFI system partition.
type ESP struct {
	Device, UUID, PartUUID string
	Number                 int
}

func espOf(p *block) ESP {
	return ESP{Device: "/dev/" + p.name, UUID: p.uuid, PartUUID: p.partID, Number: p.partnum}
}

// InstalledESP returns the partition that the installer made.
func (d *Disks) InstalledESP() ESP {
	d.mu.Lock()
	defer d.mu.Unlock()
	return espOf(d.disks[0].parts[1])
}

// AddESP adds a disk that has only an EFI system partition, whose file system gets a UUID.
func (d *Disks) AddESP(uuid string) ESP {
	defer d.link()
	d.mu.Lock()
	defer d.mu.Unlock()
	taken := map[string]bool{}
	for _, one := range d.disks {
		taken[one.name] = true
	}
	spec := Spec{Device: freeName(false, taken), Size: rootSize}.withDefaults(len(d.disks))
	one := &device{block: block{name: spec.Device, size: spec.Size}, spec: spec}
	d.label(one)
	d.disks = append(d.disks, one)
	p := d.addPart(one, gib, "vfat", espKind)
	p.uuid = uuid
	return espOf(p)
}
