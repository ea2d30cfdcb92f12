package checks

import (
	"slices"
	"strings"
)

// A user can accept a problem by its name, such as "zfs:pve1:rpool", so that runs continue despite it. Once the pool is repaired,
// pxrun status advises removing the acceptance. Before that, it asks the three questions in this file:
//
//  1. SeenByStatus: does status look for this kind of problem at all?
//  2. Concerns: is the acceptance about one of the problems that status has found?
//  3. MayName: could the acceptance be about a check or a node that status could not read?
//
// parsePattern splits a name into SERIES+LEVEL@TIME. The series of "disk:pve1:/+critical" is "disk:pve1:/".

// SeenByStatus reports whether pxrun status looks for every problem that the acceptance can name.
func (a Acceptance) SeenByStatus() bool {
	name := parsePattern(a.Name)
	check := CheckOf(a.Name)
	if isPastEvent := name.at != ""; isPastEvent {
		return false
	}
	statusMakesCheck := hasCheck(healthChecks, check) || IsMaintenanceCheck(check)
	return statusMakesCheck && !isFoundOnlyByRunbooks(check, name.series)
}

// isFoundOnlyByRunbooks recognises the few problems that status never reports, although it makes their check.
func isFoundOnlyByRunbooks(check, series string) bool {
	switch {
	case strings.HasSuffix(series, ":unread"): // a task could not read the check's data
		return true
	case check == "release":
		// Status finds "release" and "release:majors", which Forms lists literally. Only preflight finds "release:pve1".
		return !slices.Contains(entryOf(check).Forms, series)
	case check == "replication": // only a migration objects to a disabled job, as in "replication:100-0"
		return strings.Count(series, ":") == 1
	case check == "guest_policy": // only a plan shows that a policy stops a guest needlessly
		return strings.HasSuffix(series, ":downtime")
	}
	return false
}

// IsMaintenanceCheck reports whether a check belongs to the routine maintenance of pxrun status.
func IsMaintenanceCheck(check string) bool { return hasCheck(maintenanceChecks, check) }

func hasCheck(table []Entry, check string) bool {
	return slices.ContainsFunc(table, func(e Entry) bool { return e.Name == check })
}

// Concerns reports whether the acceptance names the problem, a cause or a part of it, at whatever level.
func (a Acceptance) Concerns(p Problem) bool {
	return glob(parsePattern(a.Name).series, p.series()) || slices.ContainsFunc(slices.Concat(p.Causes, p.Parts), a.Concerns)
}

// MayName reports whether the acceptance can name a problem of a check on a node. An empty argument stands for any.
func (a Acceptance) MayName(check, node string) bool {
	checkPattern, rest, _ := strings.Cut(parsePattern(a.Name).series, ":")
	nodePattern, _, _ := strings.Cut(rest, ":")
	return (node == "" || mayMatchNode(nodePattern, node)) && (check == "" || glob(checkPattern, check))
}

// mayMatchNode compares only the text before a wildcard, because a wildcard can extend beyond the node's name:
// "bonds:pve*bond0" matches "bonds:pve1:bond0".
func mayMatchNode(nodePattern, node string) bool {
	if prefix, _, hasWildcard := strings.Cut(nodePattern, "*"); hasWildcard {
		return strings.HasPrefix(node, prefix)
	}
	return nodePattern == node
}
