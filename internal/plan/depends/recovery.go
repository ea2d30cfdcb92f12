package depends

import "github.com/pxrun/pxrun/engine/module"

// Recoverer is implemented by the arguments of a task that may be a step of a recovery.
type Recoverer interface{ Recovers() bool }

// InRecovery reports whether the target's runbook recovers a cluster or completes a recovery. The site then describes
// objects that existed before, so modules accept settings that they would refuse for a new object.
func InRecovery(t module.Target) bool {
	for _, args := range Declared[Recoverer](t) {
		if args.Recovers() {
			return true
		}
	}
	return false
}
