package traits

import "github.com/pxrun/pxrun/engine/module"

// While a task is planned, its module can see the changes that earlier tasks have planned, as module.Planned values. It
// also needs to know what kind of thing those tasks may do, such as rebooting a node. module.Planned has no field for
// these effects, so they travel inside Change.Intent, the value with which a module describes a change to later tasks.

// Effect is a bit set of the actions that a task may perform, such as a reboot. The engine only passes it on. Package
// modules/internal/forecast defines the bits.
type Effect uint32

// Opaque is the effect of the user's own code, which may do anything.
const Opaque Effect = 1

// Deferrer is a target that knows the effects of the modules in module.Situation.Deferred.
type Deferrer interface{ DeferredEffects() Effect }

// intentWithEffects wraps the Intent of a planned change to add the effects of its module.
type intentWithEffects struct {
	effects Effect
	intent  any
}

// Planned returns a module's change in the form that later tasks see. The Intent of an Opaque module is not wrapped,
// because third-party modules read it directly.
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
