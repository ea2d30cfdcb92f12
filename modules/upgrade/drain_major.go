package upgrade

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// usualMajorPackages is about how many packages the upgrade from Proxmox VE 8 to 9 installs. It is only used to
// estimate the duration.
const usualMajorPackages = 750

// withMajorUpgrade adjusts work, the summary of a node's planned changes from which the drains are simulated, if those
// changes install Proxmox VE 9. A possible reboot then becomes certain.
//
// Before the download, the new versions are unknown. The simulation treats unknown versions as newer than those of any
// other node, and so migrates no guest from the upgraded node to a Proxmox VE 8 node.
func withMajorUpgrade(work rolling.Work, host module.RollHost) rolling.Work {
	for change := range forecast.Work(host).All() {
		installsNextRelease := change.Does(forecast.NextRelease) && isInstallation(change)
		if !installsNextRelease {
			continue
		}
		if work.Reboot != rolling.No {
			work.Reboot, work.Why = rolling.Yes, "into Proxmox VE 9"
		}
		if work.Manager == "" { // the new version of pve-manager is unknown before the download
			work.Unsure = true
			work.Packages = max(work.Packages, usualMajorPackages)
		}
	}
	return work
}
