package checks

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// Overrides are the old override arguments of a task. Each keeps the reach that it was released with: it counts for that
// task only, and may excuse what no acceptance can.
type Overrides struct {
	// Ignore and the keys of Decided are compared with Problem.Legacy.
	Ignore  []string
	Decided map[string]string
	// Tolerate are nodes that may be down or in maintenance. TolerateAll are nodes whose problems are all excused.
	Tolerate, TolerateAll []string
	// CephAccept are health checks of Ceph, and AllowFailed patterns of units.
	CephAccept, AllowFailed []string
}

// NoLegacy is the Legacy of a problem that no old override argument could excuse.
const NoLegacy = "-"

// With translates the old override arguments.
func (p Policy) With(o Overrides) Policy {
	each := func(argument string, words []string, matches func(word string, problem Problem) bool) {
		for _, word := range words {
			excuse := Excuse{Text: fmt.Sprintf("%s = [%q]", argument, word), Legacy: true}
			p = p.with(excuse, func(problem Problem) bool { return word != "" && matches(word, problem) })
		}
	}
	each("tolerate", o.Tolerate, isAbsence)
	each("tolerate", o.TolerateAll, isOnNode)
	each("ceph_accept", o.CephAccept, isCephCheck)
	each("allow_failed", o.AllowFailed, isFailedUnit)
	each("ignore", o.Ignore, func(word string, problem Problem) bool { return problem.Legacy == word })
	for _, name := range slices.Sorted(maps.Keys(o.Decided)) {
		if reason := strings.TrimSpace(o.Decided[name]); reason != "" && name != "" {
			excuse := Excuse{Text: fmt.Sprintf("decided = { %q = %q }", name, reason), Legacy: true}
			p = p.with(excuse, func(problem Problem) bool { return problem.Legacy == name })
		}
	}
	return p
}

func isOnNode(node string, p Problem) bool { return cmp.Or(p.LegacyNode, p.Node) == node }

func isAbsence(node string, p Problem) bool {
	switch p.Check {
	case "ceph", "ha": // tolerate never reached these consequences
		return false
	case "membership":
		return p.LegacyNode == node
	}
	if p.Node == node && slices.Contains([]string{Offline, "reachable", "maintenance"}, p.Check) {
		return true
	}
	return slices.ContainsFunc(p.Causes, func(cause Problem) bool { return isAbsence(node, cause) })
}

func isCephCheck(name string, p Problem) bool {
	check, _, hasSubject := strings.Cut(p.Subject, ":")
	switch {
	case p.Legacy == NoLegacy:
		return false
	case p.Check != "ceph_flags":
		return (p.Check == "ceph" || p.Check == "ceph_unavailable") && check == name
	case hasSubject:
		return name == "OSD_FLAGS"
	}
	return name == "OSDMAP_FLAGS"
}

func isFailedUnit(pattern string, p Problem) bool {
	if p.Check == "services" && p.Legacy == "units" {
		p = Problem{Check: "units", Subject: p.Subject + ".service"}
	}
	matched, _ := path.Match(pattern, p.Subject)
	return p.Check == "units" && (matched || pattern == strings.TrimSuffix(p.Subject, ".service"))
}
