package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
)

// hookPlace is a side of a task in a rolling block, named by the task's module.
type hookPlace struct {
	side   module.Hook
	module string
}

var (
	beforeDrain   = hookPlace{module.Before, "drain"}
	afterDrain    = hookPlace{module.After, "drain"}
	beforeRelease = hookPlace{module.Before, "release"}
	afterRelease  = hookPlace{module.After, "release"}

	// matchingPlaces are the counterparts of the places around a drain, the likelier first: a release ends a drain.
	matchingPlaces = map[hookPlace][]hookPlace{
		beforeDrain: {afterRelease, beforeRelease},
		afterDrain:  {beforeRelease, afterRelease},
	}
)

// placedHook is a place whose hooks may change something.
type placedHook struct {
	hookPlace
	point *engine.HookPoint
}

// registerHookPoint tells the tasks of hooks where they stand. Hooks that only check are part of no pair.
func (l *loader) registerHookPoint(block *engine.Rolling, at hookPlace, name string, steps []engine.Step) {
	point, acts := &engine.HookPoint{Name: name}, false
	for _, t := range tasksIn(steps...) {
		t.Point = point
		acts = acts || t.Module.Spec().Purpose != module.Check
	}
	if !acts {
		return
	}
	if l.placedHooks == nil {
		l.placedHooks = map[*engine.Rolling][]placedHook{}
	}
	l.placedHooks[block] = append(l.placedHooks[block], placedHook{at, point})
}

// pairHooks gives each hook of a block its counterpart. They are in the order in which they run.
func pairHooks(hooks []placedHook) {
	for i, h := range hooks {
		h.point.Counterpart = matchingAfterHook(h.hookPlace, hooks[i+1:])
	}
}

func matchingAfterHook(at hookPlace, later []placedHook) *engine.HookPoint {
	for _, wanted := range matchingPlaces[at] {
		if i := slices.IndexFunc(later, func(h placedHook) bool { return h.hookPlace == wanted }); i >= 0 {
			return later[i].point
		}
	}
	if at.side == module.After || at == beforeRelease { // these end something themselves
		return nil
	}
	for _, h := range later {
		if h.side == module.After || h.hookPlace == beforeRelease {
			return h.point
		}
	}
	return nil
}
