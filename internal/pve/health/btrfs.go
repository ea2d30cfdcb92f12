package health

import (
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/boot"
)

var btrfsRead = script("h_btrfs", boot.BtrfsScript)

func init() {
	registerLocal(localCheck{read: btrfsRead, judge: Local.btrfs, look: "btrfs filesystem show"})
}

func (Local) btrfs(text string) (found []pve.Finding) {
	for _, b := range boot.DegradedBtrfs(text) {
		found = append(found, degraded(pve.Finding{Subject: "btrfs-" + b.UUID, Saw: b.String(), Remedy: boot.BtrfsRepair}, b.Lost))
	}
	return found
}
