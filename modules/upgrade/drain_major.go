package upgrade

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// usualMajorPackages is about how many packages the step from 8 to 9 upgrades or adds. It only serves the estimate of time.
const usualMajorPackages = 750

// withMajorUpgrade corrects the work of a node that gets Proxmox VE 9. Its reboot is certain. Before the download its versions are
// unknown, which makes them count as newer than any node's: no guest is planned to move from it to a node of 8.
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
