package upgrade

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	blockwatch "github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/modules/internal/incidents"
)

// watchingDrain wraps the drain module, so that the engine checks for incidents during the drain's rolling block.
type watchingDrain struct{ module.Roller }

var _ blockwatch.Keeper = watchingDrain{}

// Watch returns the incident watcher. It returns nil for manual work and for a node's permanent removal: neither
// spreads a bad update, and both are ways to fix an incident.
func (watchingDrain) Watch(t module.Target, args []any) blockwatch.Watch {
	tasks, ok := t.(module.PackageKeeper)
	manual := ok && tasks.NextModule(t.Host().Name, "handover", "upgrade", "major_install", "release") == "handover"
	if t.Cluster() == nil || manual {
		return nil
	}
	var accept, tolerated []string
	for _, one := range args {
		a, ok := one.(*drainArgs)
		if !ok || a.Permanent {
			return nil
		}
		accept = lists.AppendNew(accept, a.Incidents...)
		tolerated = lists.AppendNew(tolerated, a.Tolerate...)
	}
	return incidents.New(accept, tolerated)
}
