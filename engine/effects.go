package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// asPlanned is a change with the effects of its module, for later tasks.
func asPlanned(m module.Module, c module.Change) module.Planned {
	return traits.Planned(m.Spec().Name, traits.Of(m).Effects, c)
}

// deferredModules are those of the earlier tasks whose changes are not known yet.
type deferredModules struct {
	names   []string
	effects traits.Effect
}

func (d deferredModules) with(m module.Module) deferredModules {
	return deferredModules{append(slices.Clip(d.names), m.Spec().Name), d.effects | traits.Of(m).Effects}
}

// DeferredEffects implements traits.Deferrer.
func (t *target) DeferredEffects() traits.Effect { return t.deferred.effects }
