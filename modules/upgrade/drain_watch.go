package upgrade

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	blockwatch "github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/modules/internal/incidents"
)

// watchingDrain has the rolling block of a drain watched for incidents.
type watchingDrain struct{ module.Roller }

var _ blockwatch.Keeper = watchingDrain{}

// Watch leaves out manual work and a node that leaves for good. They spread nothing, and are how an incident is mended.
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
