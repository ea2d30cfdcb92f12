package gates

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
)

// unstarted lists services that the HA manager has as started and that are not known to run. A drain would skip such a guest, and its LRM
// would start it afterwards. On the node itself the processes decide, elsewhere the LRM's status.
func (f Facts) unstarted(o Options) (out faults) {
	running := map[string]bool{}
	for id, kind := range f.Running {
		running[fmt.Sprintf("%s:%d", kind, id)] = true
	}
	own, exempt := f.own(), f.namesIn(o.Away)
	for name, absence := range f.absences(o) {
		if o.Policy.Allows(absence.problem) {
			exempt = append(exempt, name)
		}
	}
	for _, sid := range slices.Sorted(maps.Keys(f.HA.Manager.Services)) {
		switch s := f.HA.Manager.Services[sid]; {
		case s.State != "started":
		case s.Node == own && f.RunningErr == nil:
			if !running[sid] {
				out.add(pve.LRMProblem(f.Node), fmt.Sprintf("the HA agent of %s has not started %s yet", own, sid))
			}
		case !slices.Contains(exempt, s.Node):
			if why := f.HA.Unconfirmed(sid); why != "" {
				out.add(pve.LRMProblem(f.hostOf(s.Node)), why)
			}
		}
	}
	return out
}
