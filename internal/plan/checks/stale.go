package checks

import (
	"slices"
	"strings"
)

// An acceptance lets runs continue despite a named problem, such as "zfs:pve1:rpool". Once the problem is gone, the
// acceptance is stale, and pxrun advises removing it. These functions help to decide that: the absence of a problem
// counts only if pxrun status has really looked for it. The series of a name is the name without its level and time:
// that of "disk:pve1:/+critical" is "disk:pve1:/".

// IsMaintenanceCheck reports whether a check belongs to the routine maintenance of pxrun status.
func IsMaintenanceCheck(check string) bool { return hasCheck(maintenanceChecks, check) }

func hasCheck(table []Entry, check string) bool {
	return slices.ContainsFunc(table, func(e Entry) bool { return e.Name == check })
}

// SeenByStatus reports whether pxrun status looks for every problem that the acceptance can name. It does not look for
// past events.
func (a Acceptance) SeenByStatus() bool {
	given := parsePattern(a.Name)
	check := CheckOf(a.Name)
	isPastEvent := given.at != "" // the name ends in @TIME
	// Status finds only "release" and "release:majors", which the catalogue lists literally, and not "release:pve1".
	isReleaseOfNode := check == "release" && !slices.Contains(entryOf(check).Forms, given.series)
	onlyPreflightFinds := isReleaseOfNode || strings.HasSuffix(given.series, ":unread")      // preflight is a task of a runbook
	onlyPlanFinds := check == "guest_policy" && strings.HasSuffix(given.series, ":downtime") // a policy stops a guest needlessly
	if isPastEvent || onlyPreflightFinds || onlyPlanFinds {
		return false
	}
	return hasCheck(healthChecks, check) || IsMaintenanceCheck(check)
}

// Concerns reports whether the acceptance names the problem, a cause or a part of it, at whatever level.
func (a Acceptance) Concerns(p Problem) bool {
	return glob(parsePattern(a.Name).series, p.series()) || slices.ContainsFunc(slices.Concat(p.Causes, p.Parts), a.Concerns)
}

// MayName reports whether the acceptance can name a problem of a check on a node. An empty argument stands for any.
func (a Acceptance) MayName(check, node string) bool {
	checkPattern, rest, _ := strings.Cut(parsePattern(a.Name).series, ":")
	nodePattern, _, _ := strings.Cut(rest, ":")
	prefix, _, hasWildcard := strings.Cut(nodePattern, "*") // what follows a wildcard may match a later part of the name
	onNode := node == "" || nodePattern == node || (hasWildcard && strings.HasPrefix(node, prefix))
	return onNode && (check == "" || glob(checkPattern, check))
}
