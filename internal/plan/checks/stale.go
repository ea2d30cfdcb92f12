package checks

import (
	"slices"
	"strings"
)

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
	ofPreflight := strings.HasSuffix(given.series, ":unread") || (check == "release" && !slices.Contains(entryOf(check).Forms, given.series))
	ofPlan := check == "guest_policy" && strings.HasSuffix(given.series, ":downtime")
	if given.at != "" || ofPreflight || ofPlan {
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
	own, rest, _ := strings.Cut(parsePattern(a.Name).series, ":")
	first, _, _ := strings.Cut(rest, ":")
	prefix, _, wild := strings.Cut(first, "*")
	onNode := node == "" || first == node || (wild && strings.HasPrefix(node, prefix))
	return onNode && (check == "" || glob(own, check))
}
