package checks

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// Users now continue despite a problem by accepting its name, as in --accept offline:pve3. Earlier releases had a
// separate task argument for each kind of problem, as in tolerate = ["pve3"]. This file keeps those arguments working:
// it turns them into rules of a Policy, which decides whether a problem stops a task. Each argument has one function
// below that matches its words against a Problem. Their special cases reproduce what the argument excused in those
// releases, which named and grouped some problems differently.

// Overrides are a task's old override arguments, which predate acceptances. Each keeps its released meaning: it
// applies only to that task, and may excuse a problem that cannot be accepted.
type Overrides struct {
	// Ignore lists the problems to excuse, by their old names (Problem.Legacy). Decided does the same, with a reason for each name.
	Ignore  []string
	Decided map[string]string
	// Tolerate are nodes that may be down or in maintenance. TolerateAll are nodes whose problems are all excused.
	Tolerate, TolerateAll []string
	// CephAccept are health checks of Ceph, and AllowFailed patterns of units.
	CephAccept, AllowFailed []string
	// InactiveStorages excuses the storages that were inactive before the drain.
	InactiveStorages bool
}

// NoLegacy is the Legacy of a problem that no old override argument could excuse.
const NoLegacy = "-"

// With returns a policy that also excuses the problems that the old override arguments name.
func (p Policy) With(o Overrides) Policy {
	p = p.withLegacyList("tolerate", o.Tolerate, isAbsence)
	p = p.withLegacyList("tolerate", o.TolerateAll, isOnNode)
	p = p.withLegacyList("ceph_accept", o.CephAccept, isCephCheck)
	p = p.withLegacyList("allow_failed", o.AllowFailed, isFailedUnit)
	p = p.withLegacyList("ignore", o.Ignore, hasLegacyName)
	if o.InactiveStorages {
		excuse := Excuse{Text: "allow_inactive_storages", Legacy: true}
		p = p.withRule(excuse, func(problem Problem) bool { return problem.Check == "storage" && problem.BeforeDrain })
	}
	for _, name := range slices.Sorted(maps.Keys(o.Decided)) {
		if reason := strings.TrimSpace(o.Decided[name]); reason != "" && name != "" {
			excuse := Excuse{Text: fmt.Sprintf("decided = { %q = %q }", name, reason), Legacy: true}
			p = p.withRule(excuse, func(problem Problem) bool { return hasLegacyName(name, problem) })
		}
	}
	return p
}

func (p Policy) withLegacyList(argument string, words []string, matches func(word string, problem Problem) bool) Policy {
	for _, word := range words {
		excuse := Excuse{Text: fmt.Sprintf("%s = [%q]", argument, word), Legacy: true}
		p = p.withRule(excuse, func(problem Problem) bool { return word != "" && matches(word, problem) })
	}
	return p
}

func hasLegacyName(name string, p Problem) bool { return p.Legacy == name }

// isOnNode reports whether earlier releases blamed a problem on a node. They blamed LegacyNode if it is set, and otherwise Node.
func isOnNode(node string, p Problem) bool { return cmp.Or(p.LegacyNode, p.Node) == node }

// isAbsence reports whether a problem only says that the node is down or in maintenance, or follows from that. A running
// node that has left the cluster ("membership") counts only if the reporting check has named it in LegacyNode.
func isAbsence(node string, p Problem) bool {
	switch p.Check {
	case "ceph", "ha": // tolerate never excused these, even if an absent node caused them
		return false
	case "membership":
		return p.LegacyNode == node
	}
	if p.Node == node && slices.Contains([]string{Offline, "reachable", "maintenance"}, p.Check) {
		return true
	}
	return slices.ContainsFunc(p.Causes, func(cause Problem) bool { return isAbsence(node, cause) })
}

// legacyKeyChecks are the health checks that the word legacy_keys stands for.
var legacyKeyChecks = []string{
	"AUTH_INSECURE_SERVICE_KEY_TYPE", "AUTH_INSECURE_SERVICE_TICKETS", "AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE",
	"AUTH_INSECURE_CLIENT_KEY_TYPE", "AUTH_INSECURE_KEYS_ALLOWED", "AUTH_INSECURE_KEYS_CREATABLE",
}

// isCephCheck reports whether a problem belongs to the health check that Ceph itself calls name.
func isCephCheck(name string, p Problem) bool {
	check, _, hasSubject := strings.Cut(p.Subject, ":")
	switch {
	case p.Legacy == NoLegacy:
		return false
	case name == "legacy_keys":
		return p.Check == "ceph" && slices.Contains(legacyKeyChecks, check)
	case p.Check == "ceph_flags" && hasSubject: // ceph_flags:FLAG:SUBJECT, such as noout on one OSD
		return name == "OSD_FLAGS"
	case p.Check == "ceph_flags": // a flag of the whole cluster
		return name == "OSDMAP_FLAGS"
	}
	return (p.Check == "ceph" || p.Check == "ceph_unavailable") && check == name
}

// isFailedUnit reports whether a problem is a failed systemd unit that matches a pattern of allow_failed.
func isFailedUnit(pattern string, p Problem) bool {
	if p.Check == "services" && p.Legacy == "units" { // earlier releases reported this service as a failed unit
		p = Problem{Check: "units", Subject: p.Subject + ".service"}
	}
	matched, _ := path.Match(pattern, p.Subject)
	return p.Check == "units" && (matched || pattern == strings.TrimSuffix(p.Subject, ".service"))
}
