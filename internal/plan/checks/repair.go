package checks

import (
	"slices"
	"strings"
)

// A failed disk in a mirror is a problem that normally stops a run. But the user may be taking the node into maintenance in
// order to replace that very disk, so the problem must not prevent the maintenance.

// LastDRBDCopy is the subject of the check DRBD for a node that has the only up-to-date copy of a volume, and
// DRBDQuorum for a node that the others need for quorum.
const (
	DRBD         = "drbd"
	LastDRBDCopy = "last_copy"
	DRBDQuorum   = "quorum"
)

// ForRepairOf returns a policy that also excuses the loss of a redundant part of the node, and the problems that this loss causes.
func (p Policy) ForRepairOf(node string) Policy {
	isRepairable := func(problem Problem) bool { return problem.Node == node && problem.isOnlyLostRedundancy() }
	return p.withRule(Excuse{Text: "the maintenance of " + node + " may fix this problem"}, func(problem Problem) bool {
		return problem.RepairOn == node || isRepairable(problem) || slices.ContainsFunc(problem.Causes, isRepairable)
	})
}

func (p Problem) isOnlyLostRedundancy() bool {
	// The check "zfs" also finds other faults, such as a suspended or full pool. Only their subjects contain a colon.
	if p.Check == "zfs" && strings.Contains(p.Subject, ":") {
		return false
	}
	if p.Check == DRBD && (p.Subject == LastDRBDCopy || p.Subject == DRBDQuorum || p.Subject == "unread") { // the volume may have no spare
		return false
	}
	return entryOf(p.Check).Redundancy && p.Acceptable()
}
