package guest

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// driveMove is what decides whether a kind of drive can go to a kind of storage.
type driveMove struct {
	guest    guest.Guest
	drive    guest.Volume
	from, to config.Section
	format   string
	running  bool
	node     guest.Node
}

// obstacle says what prevents the move and what to do about it; both are empty if nothing does. It follows qemu-server 9.2.6
// (move_vm_disk, clone_disk) and pve-container 6.1.10 (move_volume).
func (m driveMove) obstacle() (saw, fix string) {
	v := m.drive
	isTPM := v.Key == "tpmstate0"
	converts := m.guest.Kind == guest.VM && m.format != "" && m.format != "raw"
	switch {
	case v.CDROM && !v.CloudInit:
		return v.Key + " is a CD drive", "correct the name of the disk"
	case v.Storage == "":
		return fmt.Sprintf("%s is the local path %s", v.Key, v.File), "choose a disk that is a storage volume"
	case v.Unused && m.guest.Kind == guest.CT:
		return v.Key + " of a container cannot be moved", "attach the volume as a mount point first"
	case isTPM && m.running:
		return "the TPM state of a running VM cannot be moved", "stop the VM first"
	case isTPM && converts && pve.Major(m.node.Manager) == 8:
		return "Proxmox VE 8 supports only the raw format for a TPM state", "remove the \"format\" argument"
	case m.to.Type == "iscsi" || m.to.Type == "iscsidirect" || m.to.Type == "nvmeof":
		return fmt.Sprintf("storage %s (%s) cannot create volumes", m.to.ID, m.to.Type), "choose another storage"
	case converts && !keeps(m.to, m.format): // Proxmox VE would take another format, and the task would never be done
		return fmt.Sprintf("storage %s (%s) cannot store %s as %s", m.to.ID, m.to.Type, v.Key, m.format), "remove the format argument"
	case m.running && guestconf.CannotMirror(v.Key, v.Option, m.guest.Machine, m.node.QEMU, m.from, m.to):
		return fmt.Sprintf("the VM is running, and %s uses io_uring, which storage %s does not support", v.Key, m.to.ID),
			"stop the VM first, or set aio=threads on that disk and restart the VM"
	}
	return "", ""
}

// warnings name what stops working once the drive is on a storage that only its node has.
func (m driveMove) warnings() []string {
	losesReplica := len(m.guest.Jobs) > 0 && m.drive.Replicate && m.to.Type != "zfspool"
	losesFailover := m.guest.ByHA() && storage.Shared(m.from)
	if storage.NodeLocal(m.to) && (losesReplica || losesFailover) {
		return []string{fmt.Sprintf("%s may no longer be replicated or restarted on another node: storage %s is local", m.guest, m.to.ID)}
	}
	return nil
}

// keeps reports whether a storage can have images of a format other than raw. A plugin that is not known here may.
func keeps(s config.Section, format string) bool {
	if s.Type == "lvm" {
		return format == "qcow2" && s.Is("snapshot-as-volume-chain")
	}
	return !slices.Contains([]string{"lvmthin", "zfspool", "zfs", "rbd", "btrfs"}, s.Type)
}

func (w *world) driveMove(g guest.Guest, v guest.Volume, args moveDiskArgs) driveMove {
	m := driveMove{guest: g, drive: v, format: args.Format}
	m.running, _ = w.Runs(g)
	m.from, _ = config.FindSection(w.Storages, v.Storage)
	m.to, _ = config.FindSection(w.Storages, args.Storage)
	if node := w.Site.Nodes[g.Node]; node != nil {
		m.node = *node
	}
	return m
}
