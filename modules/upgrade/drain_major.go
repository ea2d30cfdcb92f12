package upgrade

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// usualMajorPackages is about how many packages the step from 8 to 9 upgrades or adds. It only serves the estimate of time.
const usualMajorPackages = 750

// withMajorUpgrade adjusts the planned work of a node that is upgraded to Proxmox VE 9, which makes a possible reboot
// certain. Before the download, the new versions are unknown and count as newer than those of any other node. The plan
// therefore migrates no guest from this node to a Proxmox VE 8 node.
func withMajorUpgrade(w rolling.Work, h module.RollHost) rolling.Work {
	for c := range forecast.Work(h).All() {
		if !c.Does(forecast.NextRelease) || c.ID != c.Host+"/"+Job {
			continue
		}
		if w.Reboot != rolling.No {
			w.Reboot, w.Why = rolling.Yes, "into Proxmox VE 9"
		}
		if w.Manager == "" {
			w.Unsure, w.Packages = true, max(w.Packages, usualMajorPackages)
		}
	}
	return w
}
