// Package system is the example of docs/internals/recipes.md. It stands for modules/system, and pxrun does not include it.
package system

import "github.com/pxrun/pxrun/engine/module"

// All returns the example's module.
func All() []module.Module {
	return []module.Module{newMotd()}
}
