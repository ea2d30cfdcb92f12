package checks

import (
	"slices"
	"strings"
)

// ForRepairOf returns a policy for the maintenance of a node. It also excuses that node's lost redundancy, such as a
// failed disk, which the maintenance may repair.
func (p Policy) ForRepairOf(node string) Policy {
	isLostRedundancy := func(problem Problem) bool {
		otherFault := problem.Check == "zfs" && strings.Contains(problem.Subject, ":") // such as a suspended or full pool
		return problem.Node == node && entryOf(problem.Check).Redundancy && problem.Acceptable() && !otherFault
	}
	return p.withRule(Excuse{Text: "the maintenance of " + node + " may fix this problem"}, func(problem Problem) bool {
		return isLostRedundancy(problem) || slices.ContainsFunc(problem.Causes, isLostRedundancy)
	})
}
