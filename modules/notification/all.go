// Package notification declares where Proxmox VE sends its notifications and metrics.
package notification

import "github.com/pxrun/pxrun/engine/module"

// All returns the modules of this family. A matcher comes after its targets.
func All() []module.Module {
	return []module.Module{target(), matcher(), metricServer()}
}
