package depends

// Recoverer is the arguments of a task that may be a step of a recovery.
type Recoverer interface{ Recovers() bool }

// InRecovery reports whether a target's runbook recovers a cluster, or completes that. The site then describes what
// has existed, so what would be a mistake in a new object is no reason to refuse.
func InRecovery(target any) bool {
	for _, args := range Declared[Recoverer](target) {
		if args.Recovers() {
			return true
		}
	}
	return false
}
