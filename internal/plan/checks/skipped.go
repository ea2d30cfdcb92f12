package checks

import "slices"

// Skipping excuses the absence of a node that the run leaves out, with all that it explains. That includes the time in
// which the node is back in the cluster and not yet reachable.
func (p Policy) Skipping(node string, why Excuse) Policy {
	return p.with(why, func(problem Problem) bool { return isCausedByAbsence(node, problem) })
}

func isCausedByAbsence(node string, p Problem) bool {
	if p.Node == node && (p.Check == Offline || p.Check == "reachable") {
		return true
	}
	return slices.ContainsFunc(p.Causes, func(cause Problem) bool { return isCausedByAbsence(node, cause) })
}
