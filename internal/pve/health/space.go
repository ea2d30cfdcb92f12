package health

import (
	"fmt"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// This file judges space. Its callers choose the limits. A problem's level depends on none of them, so that it has one name.

// The limits of status (reference §12.3).
const (
	fullWarning  = 85 // percent
	fullCritical = 95
	// BootNeeds are the bytes that a new kernel and its initrd need on /boot.
	BootNeeds = 200 << 20
)

// Findings has one if the file system is full to the given percentage, or has fewer free bytes than it needs.
func (fs FileSystem) Findings(node string, full, needs int64) []pve.Finding {
	use := StorageUse{Total: fs.Total, Used: fs.Used}
	if use.Percent() < full && fs.Free >= needs {
		return nil
	}
	remedy := "remove old backups, images, kernels (apt-get autoremove), packages (apt-get clean) or logs, or enlarge the file system"
	if fs.Mount == "/boot" {
		remedy = "enlarge the file system, or remove old kernels: " + packages.HowToRemoveKernels
	}
	return []pve.Finding{{
		Severity: use.severity(fullCritical), Node: node, Check: "disk", Subject: fs.Mount, Fault: fs.Problem(node),
		Saw:  fmt.Sprintf("%s is %d %% full, %s free", fs.Mount, use.Percent(), size(fs.Free)),
		Look: "df -h " + fs.Mount, Remedy: remedy,
		UpgradeSafe: fs.Mount == "/var/lib/vz", // no package is installed there, and its storage has its own check
	}}
}

// FullStorage has a finding if a storage is full to the given percentage.
func (l Local) FullStorage(entry config.Section, use StorageUse, full, critical int64) []pve.Finding {
	if use.Total == 0 || use.Percent() < full || storage.Preallocates(entry.Type) {
		return nil
	}
	f := pve.Finding{
		Severity: use.severity(critical), Check: "storage", Fault: use.Problem(entry.ID, storage.Shared(entry)),
		Saw:  fmt.Sprintf("%s is %d %% full", entry.ID, use.Percent()),
		Look: "pvesm status --storage " + entry.ID, Remedy: "remove unneeded data, or enlarge the storage",
		UpgradeSafe: !storage.HoldsDisks(entry),
	}
	if f.Fault.Node != "" {
		f.Saw += " on " + use.Node
	}
	if l.poolHasSpace(entry) {
		f.Severity = pve.Warning
		f.Saw += ", but its ZFS pool has free space"
	}
	return []pve.Finding{f}
}

// Fullness has a finding if the pool is full to the given percentage. It is only information: the storages on the pool have the warning.
func (p Pool) Fullness(node string, full int64) []pve.Finding {
	if p.Percent < full {
		return nil
	}
	return []pve.Finding{{
		Severity: pve.Info, Node: node, Check: CheckZFS, Subject: p.Name + ":full",
		Fault: checks.Problem{Level: StorageUse{Total: 100, Used: p.Percent}.level()},
		Saw:   fmt.Sprintf("the pool %s is %d %% full", p.Name, p.Percent),
		Look:  "zpool list " + shellescape.Quote(p.Name), Remedy: "remove old snapshots and volumes",
	}}
}

// Severity is how status rates the use; "" if the storage is not too full. The cluster's page colours its bars with it.
func (u StorageUse) Severity() pve.Severity {
	if u.Percent() < fullWarning {
		return ""
	}
	return u.severity(fullCritical)
}

func (u StorageUse) severity(critical int64) pve.Severity {
	if u.Percent() >= critical {
		return pve.Critical
	}
	return pve.Warning
}

func (u StorageUse) level() int {
	if u.Percent() >= fullCritical {
		return pve.Worse
	}
	return 0
}
