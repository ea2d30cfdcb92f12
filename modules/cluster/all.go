// Package cluster holds the modules that make and check a cluster: its nodes, its links and its QDevice. They read
// through internal/pve, decide on values, and act by Proxmox's own tools.
package cluster

import (
	"os"
	"time"

	"github.com/pxrun/pxrun/engine/module"
)

// All returns the modules of this family.
func All() []module.Module { return AllOn(os.ReadFile) }

// AllOn is All for a pxrun whose own machine has the files that read gives.
func AllOn(read func(name string) ([]byte, error)) []module.Module {
	return []module.Module{
		preflight(time.Now),
		clusterCreate(),
		nodeJoin(),
		healthModule(),
		qdevice(),
		nodeRemove(),
		replacement(read),
		corosyncLink(),
		datacenter(),
	}
}
