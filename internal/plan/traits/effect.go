package traits

import "github.com/pxrun/pxrun/engine/module"

// Effect is a set of things that a task may do. The engine only passes it on: modules/internal/forecast names them.
type Effect uint32

// Opaque is the effect of the user's own code, which may do anything.
const Opaque Effect = 1

// Deferrer is a target that knows the effects of the modules in module.Situation.Deferred.
type Deferrer interface{ DeferredEffects() Effect }

// intentWithEffects is the Intent of a planned change, with the effects of its module.
type intentWithEffects struct {
	effects Effect
	intent  any
}

// Planned is a change of a module as later tasks see it. The Intent of an opaque module stays as it is: one from
// outside pxrun reads it directly.
func Planned(name string, effects Effect, c module.Change) module.Planned {
	if effects != Opaque {
		c.Intent = intentWithEffects{effects, c.Intent}
	}
	return module.Planned{Module: name, Change: c}
}

// Unpack returns the effects and the Intent that Planned was given.
func Unpack(p *module.Planned) (effects Effect, intent any) {
	if s, ok := p.Intent.(intentWithEffects); ok {
		return s.effects, s.intent
	}
	return Opaque, p.Intent
}
