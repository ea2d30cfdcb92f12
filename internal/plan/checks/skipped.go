package checks

import "slices"

// Skipping returns a policy that also excuses the absence of a skipped node, and all problems caused by that absence.
// This includes the time in which the node has rejoined the cluster but is not yet reachable.
func (p Policy) Skipping(node string, why Excuse) Policy {
	return p.withRule(why, func(problem Problem) bool { return isCausedByAbsence(node, problem) })
}

func isCausedByAbsence(node string, p Problem) bool {
	if p.Node == node && (p.Check == Offline || p.Check == "reachable") {
		return true
	}
	return slices.ContainsFunc(p.Causes, func(cause Problem) bool { return isCausedByAbsence(node, cause) })
}
