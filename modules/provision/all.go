// Package provision has the modules that make guests, and the files that guests are made from.
package provision

import "github.com/pxrun/pxrun/engine/module"

// All returns the modules of this family.
func All() []module.Module {
	return []module.Module{
		imageModule(), vmModule(), containerModule(), restoreDrill(), recoveryModule(),
	}
}
