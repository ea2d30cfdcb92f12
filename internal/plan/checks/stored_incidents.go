package checks

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// An incident is a failure after an update. The records on the nodes keep the names of open and accepted incidents, also in their
// former form. For example, "redundancy:pve1:md0" is now "raid:pve1:md0".

// WithIncidents returns a policy that also excuses the incidents that a record lists as accepted.
func (p Policy) WithIncidents(names []string) Policy {
	return p.withRule(Excuse{Text: "accepted earlier"}, func(problem Problem) bool { return isIncidentIn(names, problem) })
}

// isIncidentIn reports whether names accepts an incident. Two lost disks are one incident today, but used to be two, and p.Former
// then has both former names. The user must give either the present name, or all the former ones.
func isIncidentIn(names []string, p Problem) bool {
	// Every incident has at least one former name, and no other problem has any.
	if isIncident := len(p.Former) > 0; !isIncident {
		return false
	}
	// Look for the present name. The function covers matches a pattern as --accept does, which includes translating former
	// names. Skip it for a former name, or the name of one lost disk would accept the loss of both.
	for _, name := range names {
		isFormerName := strings.HasPrefix(name, formerRedundancy)
		if name == p.Name() || (!isFormerName && covers(name, p)) {
			return true
		}
	}
	// Otherwise all former names are required.
	for _, former := range p.Former {
		if !matchesFormerName(names, former) {
			return false
		}
	}
	return true
}

// matchesFormerName reports whether a pattern matches former, which has the form NAME@TIME. The pattern may omit the time.
func matchesFormerName(patterns []string, former string) bool {
	untimed, _, _ := strings.Cut(former, "@")
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matchesWithTime, _ := path.Match(pattern, former) // a malformed pattern accepts nothing
		matchesAnyTime, _ := path.Match(pattern, untimed)
		return matchesWithTime || matchesAnyTime
	})
}

// formerRedundancy is the prefix that earlier releases gave to every incident of a lost disk, path, link or daemon.
const formerRedundancy = "redundancy:"

// formerNames translate the rest of such a name. The first match counts.
var formerNames = []struct{ pattern, replacement string }{
	{`^qdevice-[^:]*$|^qdevice-[0-9a-f]*:[0-9a-f:]*$`, "qdevice"}, // qdevice-10.0.0.9
	{`^ceph-([A-Z_]+)-(\d+)$`, "ceph:$1+$2"},                      // ceph-OSD_DOWN-2
	{`^([^:]+):(zfs|raid|bonds)-(.+)-(\d+)$`, "$2:$1:$3+$4"},      // pve1:zfs-rpool-2
	{`^([^:]+):zfs-(.+)$`, "zfs:$1:$2:suspended"},                 // pve1:zfs-rpool
	{`^([^:]+):multipath-(.+)-\d+$`, "multipath:$1:$2"},           // pve1:multipath-mpatha-1
	{`^[^:]+:links-(.+)-(\d+)$`, "links:$1:$2"},                   // pve1:links-pve2-0
	{`^([^:]+):(\d+:\d+)$`, "multipath:$1:$2"},                    // pve1:8:16
	{`^([^:]+):(md\w+)$`, "raid:$1:$2"},                           // pve1:md0
}

// translateFormerName translates the former name of an incident, without its time. It leaves other names and patterns alone.
func translateFormerName(name string) string {
	rest, former := strings.CutPrefix(name, formerRedundancy)
	if !former || strings.Contains(rest, "*") {
		return name
	}
	for _, row := range formerNames {
		if re := regexp.MustCompile(row.pattern); re.MatchString(rest) {
			return re.ReplaceAllString(rest, row.replacement)
		}
	}
	return name
}
