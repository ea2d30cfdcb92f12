package incident

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// storageErrors are the kernel's messages about controllers, disks and file systems.
func (s search) storageErrors(n node, journal []entry) (all []candidate) {
	plugged := attachments{}
	for _, e := range journal {
		if e.Transport != "kernel" {
			continue
		}
		plugged.note(e)
		line, _, _ := strings.Cut(e.Text, "\n")
		d, found := parseDiskError(line)
		if !found {
			continue
		}
		d.device = s.device(n, e.Boot, d.name)
		d.device.Use = cmp.Or(d.device.Use, plugged.use(e.Boot, d.name))
		c := candidate{node: &n, entry: e, disk: d, fault: string(d.class) + " " + d.detail}
		c.Incident = Incident{
			Kind: StorageError, Node: n.host, At: e.at(), subject: strings.ReplaceAll(d.name, ":", "-"),
			What: string(d.class) + ": " + line, Look: around(e.at()),
		}
		c.trouble = Incident{Kind: StorageError, Node: n.host, subject: cmp.Or(d.device.ID, c.subject)}.series()
		all = append(all, c)
	}
	return all
}

var (
	mediaDrive    = lazy.Compile(`^(sr|fd|mmcblk)\d`)
	guestDisk     = lazy.Compile(`^(jbd2/)?(loop|nbd|rbd|zd)\d`)
	guestLV       = lazy.Compile(`(vm|base)--\d+--`)
	storageThread = lazy.Compile(`^(jbd2/|xfsaild|xfs-|btrfs-|txg_|z_|zvol|md\d+_|dmcrypt|scsi_eh|bstore_|pmxcfs$|kvm$)`)
	// ZFS numbers EOPNOTSUPP 95, and a trim 6.
	optionalRequest = lazy.Compile(`(operation not supported|reservation conflict) error|` +
		`critical target error.*\((DISCARD|WRITE_ZEROES|WRITE_SAME)\)|^zio .* error=(95|121 type=6) `)
)

func (search) removableMedia(c candidate) bool {
	use := c.disk.device.Use
	isDrive := mediaDrive.MatchString(c.disk.name) || strings.HasPrefix(c.entry.Text, "sr ")
	return use == useRemovable || (isDrive && use != useMounted)
}

// Proxmox VE detaches volumes while requests are pending, and mounts snapshots without replaying their journals.
// A failed disk below such a volume logs its own errors.
func (search) guestVolume(c candidate) bool {
	d := c.disk
	if strings.HasPrefix(d.name, "dm-") {
		ofGuest := d.device.ID == "" || guestLV.MatchString(d.device.ID) // a snapshot is gone after its backup
		return ofGuest && d.class == fileSystemError && c.duringTask("vzdump")
	}
	if !guestDisk.MatchString(d.name) {
		return false
	}
	lostCephWrite := strings.HasPrefix(d.name, "rbd") && strings.Contains(c.entry.Text, "(WRITE)")
	harmsGuest := lostCephWrite || d.class == writesStopped
	return !harmsGuest || c.duringTask(endingTasks...) || c.duringTask("vzdump", "qmigrate", "qmdestroy", "vzdestroy")
}

func (search) volumeScan(c candidate) bool {
	ofGuest := c.disk.device.ID == "" || guestLV.MatchString(c.disk.device.ID)
	return strings.HasPrefix(c.disk.name, "dm-") && ofGuest && strings.HasSuffix(c.entry.Text, "async page read")
}

// A controller that is given to a VM takes its disks with it, and its reset drops the PCIe link.
func (s search) passthrough(c candidate) bool {
	detached := c.disk.class == deviceRemoved || c.disk.class == pcieFailed
	usesVFIO := s.device(*c.node, c.entry.Boot, vfio).Use == usePassthrough
	return detached && usesVFIO && c.duringTask("qmstart", "qmstop", "qmshutdown", "qmreboot")
}

func (search) unsupportedRequest(c candidate) bool { return optionalRequest.MatchString(c.entry.Text) }

func (search) correctedError(c candidate) bool { return c.disk.class == pcieCorrected }

// When a port loses a disk for good, the kernel also logs "disable device".
func (search) emptyPort(c candidate) bool {
	probing := c.entry.sinceBoot() < settlesWithin
	return c.disk.class == sataLinkDown && (probing || c.disk.device.ID == "")
}

func (search) driverStart(c candidate) bool {
	return c.disk.class == driverReset && c.entry.sinceBoot() < settlesWithin
}

func (search) blockedProgram(c candidate) bool {
	return c.disk.class == taskBlocked && !storageThread.MatchString(c.disk.name)
}

func (c candidate) duringTask(kinds ...string) bool {
	return slices.ContainsFunc(c.node.tasks, func(t task) bool {
		return slices.Contains(kinds, t.Kind) && end{at: c.At}.during(t)
	})
}
