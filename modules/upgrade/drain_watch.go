package upgrade

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/incidents"
)

// watchingDrain wraps the drain module, so that the engine checks for incidents during the drain's rolling block. An
// incident is a failure after a node's upgrade, such as a crashed guest. It stops the upgrade of the other nodes.
type watchingDrain struct{ module.Roller }

var _ module.Watcher = watchingDrain{}

// Watch returns the incident watcher for a block. args holds the *drainArgs of the block's hosts.
//
// Watch returns nil for manual work and for a node's permanent removal: neither spreads a bad update, and both are ways
// to fix an incident.
func (watchingDrain) Watch(t module.Target, args []any) module.Watch {
	// The work is manual if "handover", which waits for a person, is the first of these modules to follow the drain.
	manual := t.Tasks().NextModule(t.Host().Name, "handover", "upgrade", "major_install", "release") == "handover"
	if t.Cluster() == nil || manual {
		return nil
	}
	for _, hostArgs := range args {
		a, ok := hostArgs.(*drainArgs)
		if !ok || a.Permanent {
			return nil
		}
	}
	return incidents.New().Tending(betweenNodes)
}
