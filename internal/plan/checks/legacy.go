package checks

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Overrides are a task's old override arguments, which predate acceptances. Each keeps its released meaning: it
// applies only to that task, and may excuse a problem that cannot be accepted.
type Overrides struct {
	// Ignore and the keys of Decided are compared with Problem.Legacy.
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
	each := func(argument string, words []string, matches func(word string, problem Problem) bool) {
		for _, word := range words {
			excuse := Excuse{Text: fmt.Sprintf("%s = [%q]", argument, word), Legacy: true}
			p = p.withRule(excuse, func(problem Problem) bool { return word != "" && matches(word, problem) })
		}
	}
	each("tolerate", o.Tolerate, isAbsence)
	each("tolerate", o.TolerateAll, isOnNode)
	each("ceph_accept", o.CephAccept, isCephCheck)
	each("allow_failed", o.AllowFailed, isFailedUnit)
	each("ignore", o.Ignore, func(word string, problem Problem) bool { return problem.Legacy == word })
	if o.InactiveStorages {
		excuse := Excuse{Text: "allow_inactive_storages", Legacy: true}
		p = p.withRule(excuse, func(problem Problem) bool { return problem.Check == "storage" && problem.BeforeDrain })
	}
	for _, name := range slices.Sorted(maps.Keys(o.Decided)) {
		if reason := strings.TrimSpace(o.Decided[name]); reason != "" && name != "" {
			excuse := Excuse{Text: fmt.Sprintf("decided = { %q = %q }", name, reason), Legacy: true}
			p = p.withRule(excuse, func(problem Problem) bool { return problem.Legacy == name })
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

// legacyKeyChecks are the health checks that the word legacy_keys stands for.
var legacyKeyChecks = []string{
	"AUTH_INSECURE_SERVICE_KEY_TYPE", "AUTH_INSECURE_SERVICE_TICKETS", "AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE",
	"AUTH_INSECURE_CLIENT_KEY_TYPE", "AUTH_INSECURE_KEYS_ALLOWED", "AUTH_INSECURE_KEYS_CREATABLE",
}

func isCephCheck(name string, p Problem) bool {
	check, _, hasSubject := strings.Cut(p.Subject, ":")
	switch {
	case p.Legacy == NoLegacy:
		return false
	case name == "legacy_keys":
		return p.Check == "ceph" && slices.Contains(legacyKeyChecks, check)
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

// WithIncidents returns a policy that also excuses the incidents in the old argument accept_incidents.
func (p Policy) WithIncidents(names []string) Policy {
	quoted := lists.Map(names, strconv.Quote)
	excuse := Excuse{Text: "accept_incidents = [" + strings.Join(quoted, ", ") + "]", Legacy: true}
	return p.withRule(excuse, func(problem Problem) bool { return isIncidentIn(names, problem) })
}

// isIncidentIn reports whether names contains the incident's name, or patterns that together match all its former
// names.
func isIncidentIn(names []string, p Problem) bool {
	named := func(name string) bool {
		return name == p.Name() || (!strings.HasPrefix(name, formerRedundancy) && covers(name, p))
	}
	unmatched := func(former string) bool {
		untimed, _, _ := strings.Cut(former, "@")
		return !slices.ContainsFunc(names, func(pattern string) bool {
			once, _ := path.Match(pattern, former) // a malformed pattern accepts nothing
			always, _ := path.Match(pattern, untimed)
			return once || always
		})
	}
	return len(p.Former) > 0 && (slices.ContainsFunc(names, named) || !slices.ContainsFunc(p.Former, unmatched))
}

// formerRedundancy is the prefix that earlier releases gave to every incident of a lost disk, path, link or daemon.
const formerRedundancy = "redundancy:"

// formerNames translate the rest of such a name. The first match counts.
var formerNames = [][2]string{
	{`^qdevice-[^:]*$|^qdevice-[0-9a-f]*:[0-9a-f:]*$`, "qdevice"},
	{`^ceph-([A-Z_]+)-(\d+)$`, "ceph:$1+$2"},
	{`^([^:]+):(zfs|raid|bonds)-(.+)-(\d+)$`, "$2:$1:$3+$4"},
	{`^([^:]+):zfs-(.+)$`, "zfs:$1:$2:suspended"},
	{`^([^:]+):multipath-(.+)-\d+$`, "multipath:$1:$2"},
	{`^[^:]+:links-(.+)-(\d+)$`, "links:$1:$2"},
	{`^([^:]+):(\d+:\d+)$`, "multipath:$1:$2"},
	{`^([^:]+):(md\w+)$`, "raid:$1:$2"},
}

// presentName translates the former name of an incident, without its time. It leaves other names and patterns alone.
func presentName(name string) string {
	rest, former := strings.CutPrefix(name, formerRedundancy)
	if !former || strings.Contains(rest, "*") {
		return name
	}
	for _, row := range formerNames {
		if re := regexp.MustCompile(row[0]); re.MatchString(rest) {
			return re.ReplaceAllString(rest, row[1])
		}
	}
	return name
}
