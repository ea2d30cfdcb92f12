package runbooks

import (
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A site's hooks often come in pairs: one stops a service before a node's drain, and another starts it after the node
// has returned to service. The site does not declare these pairs. This file infers them from the hooks' places in the
// rolling block, and passes them to the engine in HookPoint.Counterpart.

// hookPlace says where hooks run in a rolling block: before or after the task with the given module.
type hookPlace struct {
	side   module.Hook
	module string
}

var (
	beforeDrain   = hookPlace{module.Before, "drain"}
	afterDrain    = hookPlace{module.After, "drain"}
	beforeRelease = hookPlace{module.Before, "release"}
	afterRelease  = hookPlace{module.After, "release"}

	// matchingPlaces maps a hook around the drain to the hooks around the return to service ("release") that may revert its
	// work, the likelier first.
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

// registerHookPoint sets Task.Point for the hook tasks at one place, and saves the place for pairHooks unless all its
// tasks are checks.
func (l *loader) registerHookPoint(block *engine.Rolling, at hookPlace, name string, steps []engine.Step) {
	point, mayChange := &engine.HookPoint{Name: name, FollowsReturn: at == afterRelease}, false
	for _, t := range tasksIn(steps...) {
		t.Point = point
		mayChange = mayChange || t.Module.Spec().Purpose != module.Check
	}
	if !mayChange {
		return
	}
	if l.placedHooks == nil {
		l.placedHooks = map[*engine.Rolling][]placedHook{}
	}
	l.placedHooks[block] = append(l.placedHooks[block], placedHook{at, point})
}

// pairHooks links each hook of a rolling block to the later hook that is assumed to revert its work, such as one that
// restarts a stopped service. hooks must be in the order of execution.
func pairHooks(hooks []placedHook) {
	for i, h := range hooks {
		h.point.Counterpart = matchingAfterHook(h.hookPlace, hooks[i+1:])
	}
}

// matchingAfterHook chooses the hook that reverts the hooks at a place: one from matchingPlaces or, for a `before`
// hook, the next hook that typically reverts something. It returns nil if there is none.
func matchingAfterHook(at hookPlace, later []placedHook) *engine.HookPoint {
	for _, wanted := range matchingPlaces[at] {
		if hook, ok := lists.Find(later, func(h placedHook) bool { return h.hookPlace == wanted }); ok {
			return hook.point
		}
	}
	if at.side == module.After || at == beforeRelease { // these hooks revert the work of others
		return nil
	}
	for _, h := range later {
		if h.side == module.After || h.hookPlace == beforeRelease {
			return h.point
		}
	}
	return nil
}
