package provision

import (
	"fmt"
	"path"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// redirect is that of the arguments, with what a restore must know of the cluster's storages.
func (p *planning) redirect() guestconf.Redirect {
	to, most := p.restore.Redirect, 0
	for _, s := range p.Storages {
		nodes := len(storage.NodesOf(s, p.nodes))
		switch {
		case s.Type == "iscsi", s.Type == "iscsidirect", s.Type == "nvmeof":
			to.LUNs = append(to.LUNs, s.ID)
		case nodes > most && !s.Is("disable") && !storage.Rejects(s, "images"):
			to.Spare, most = s.ID, nodes
		}
	}
	return to
}

// settlePassed decides for each passed disk whether the guest gets the device, or the volume with its backup.
func (p *planning) settlePassed(r *restoration, node string) error {
	for _, disk := range r.Passed {
		copied := fmt.Sprintf("%s: %s is restored from the backup to a volume on %s, instead of using the device %s",
			p.lifecycle, disk.Slot, disk.Storage, disk.Device)
		if !disk.Declared {
			p.warnOnce(copied)
			continue
		}
		fix := fmt.Sprintf("in the guest's task, replace the device of this disk with storage = %q", disk.Storage)
		switch why := p.whyNotPassed(disk.Device, node); {
		case why == "":
			r.Reattach(disk)
			p.warnOnce(fmt.Sprintf("%s is attached to the device %s again, and that device keeps its current data. "+
				"The backup of this disk is restored as an unused volume",
				p.lifecycle, disk.Device))
		case p.restore.recovery:
			p.warnOnce(fmt.Sprintf("%s: %s; %s", copied, why, fix))
		default:
			return p.refuse(copied+": "+why, "the disk that the guest's task declares", fix)
		}
	}
	return nil
}

// whyNotPassed is why a restored guest must not get its old device; "" if it may.
func (p *planning) whyNotPassed(device, node string) string {
	host := &nodeHost{planning: p, node: p.capacityOf([]string{node}).nodes[node]}
	var there bool
	switch {
	case !p.restore.before.IsZero():
		return "the device contains data that is newer than the restore point"
	case !path.IsAbs(device):
		there = !host.Lacks(device, 0) && host.err == nil
	case strings.HasPrefix(device, "/dev/disk/by-id/"):
		there = host.Holds(`test -e "$1"`, device)
	default:
		return "the device name may now refer to a different disk"
	}
	if !there {
		return node + " does not have the device"
	}
	return ""
}
