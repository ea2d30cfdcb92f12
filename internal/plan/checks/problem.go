// Package checks is the catalogue of checks. It names the problems that they find, and decides whether a problem is
// accepted, which means that the user lets a run continue in spite of it (ADR 126). The catalogue has one Entry for each check.
package checks

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Problem is one fault of one subject. Every part of pxrun that sees the fault must describe it by the same values.
type Problem struct {
	// Check is a name in the catalogue. Node is empty for a problem of the whole cluster.
	Check, Node string
	// Subject distinguishes the problems of one check and node. It contains no measured value, and is the same after a
	// reboot.
	Subject string
	// Level says how bad the problem is. 0 and 1 are its mildest form; see Entry.Levels.
	Level int
	// At is the time of an event that can repeat. It is the TIME part of Name.
	At string
	// Causes are problems that explain this one. Accepting a cause accepts this problem too, as accepting
	// "offline:pve3" accepts what follows from that outage.
	Causes []Problem
	// Repairable says that a bad update may have caused the problem, and that the reporting task is safe in spite of it.
	// A rollback tolerates such a problem.
	Repairable bool
	// RepairOn is the node whose dead OSD the problem is, or follows from. It does not stop the maintenance of that node.
	RepairOn string
	// Parts are like Causes, but explain this problem only together, so all of them must be accepted.
	Parts []Problem
	// Former is set only for an incident, which is a failure after an update. It has the names that older versions of pxrun
	// gave the incident. There may be several: two lost disks are one incident today, but used to be two.
	Former []string
	// Group is the word in the argument "ignore" of power_off that excuses the problem.
	Group string
}

// Name is CHECK[:NODE][:SUBJECT][+LEVEL][@TIME], such as "disk:pve1:/+critical".
func (p Problem) Name() string {
	name := p.series()
	if p.Level > 1 {
		name += "+" + entryOf(p.Check).levelWord(p.Level)
	}
	if p.At != "" {
		name += "@" + p.At
	}
	return name
}

// series is the name without level and time.
func (p Problem) series() string {
	parts := lists.Without([]string{p.Check, p.Node, p.Subject}, "")
	return strings.Map(safeRune, strings.Join(parts, ":"))
}

// safeRune keeps a name free of characters that have a meaning in a shell, in HCL or in a pattern.
func safeRune(r rune) rune {
	lower := 'a' <= r && r <= 'z'
	upper := 'A' <= r && r <= 'Z'
	if lower || upper || strings.ContainsRune("0123456789:._/", r) {
		return r
	}
	return '-'
}

// Acceptable reports whether an acceptance can cover the problem.
func (p Problem) Acceptable() bool {
	e := entryOf(p.Check)
	return e.Accept != Never && (e.FatalLevel == 0 || p.Level < e.FatalLevel)
}

// Advisable reports whether pxrun may suggest accepting the problem. It must not if that risks an outage, or only postpones
// the failure from the plan to the node's drain or reboot (FailsRunAnyway).
func (p Problem) Advisable() bool {
	return p.Acceptable() && !p.RisksOutage() && !p.matchesAny(entryOf(p.Check).FailsRunAnyway)
}

// RisksOutage reports whether accepting the problem can leave a node unbootable or unreachable, or a guest down.
func (p Problem) RisksOutage() bool {
	e := entryOf(p.Check)
	return p.Acceptable() && p.matchesAny(e.OutageRisk) && !p.matchesAny(e.NoOutageRisk)
}

// RisksOutage is Problem.RisksOutage for a name. It takes the name's second word for the node, as all OutageRisk patterns do.
func RisksOutage(name string) bool {
	node, _, _ := strings.Cut(Parse(name, "").Subject, ":")
	return Parse(name, node).RisksOutage()
}

// matchesAny reports whether one of the catalogue's patterns matches the problem. A pattern without a level matches
// all levels.
func (p Problem) matchesAny(patterns []string) bool {
	if p.Node != "" {
		p.Node = "NODE" // the placeholder in the patterns
	}
	p.At = ""
	return slices.ContainsFunc(patterns, func(pattern string) bool { return glob(pattern, p.series()) || glob(pattern, p.Name()) })
}

// ClusterWide turns "storage:pve1:nfs" into "storage:nfs", the name for that fault on all nodes. It returns "" for other names.
func ClusterWide(name string) string {
	p := Parse(name, NodeOf(name))
	if p.Check != "storage" || p.Node == "" {
		return ""
	}
	p.Node = ""
	return p.Name()
}

// firstNamedLevel is the level that Entry.Levels begins with.
const firstNamedLevel = 2

func (e Entry) levelWord(level int) string {
	if i := level - firstNamedLevel; i < len(e.Levels) {
		return e.Levels[i]
	}
	return strconv.Itoa(level)
}

// levelOf is the inverse of levelWord.
func (e Entry) levelOf(word string) (level int, ok bool) {
	if i := slices.Index(e.Levels, word); i >= 0 {
		return i + firstNamedLevel, true
	}
	level, err := strconv.Atoi(word)
	return level, err == nil && level > 0
}

// Parse gives the problem of a stored name, without its causes. The name's second part becomes Node only if it equals node,
// because it may also be a subject: "ha:x" can name a node or a guest.
func Parse(name, node string) Problem {
	given := parsePattern(name)
	p := Problem{At: given.at}
	p.Check, p.Subject, _ = strings.Cut(given.series, ":")
	if first, rest, _ := strings.Cut(p.Subject, ":"); first == node {
		p.Node = node
		p.Subject = rest
	}
	p.Level, _ = entryOf(p.Check).levelOf(given.level)
	return p
}

var cephProblem = lazy.Compile(`^(?:(?:daemon|units):[^:]+:)?ceph`)

// OfCeph reports whether a problem's name is that of a crashed or failed Ceph daemon, or of Ceph's state.
// A rollback leaves Ceph as it is, so it is no remedy for such a problem.
func OfCeph(name string) bool { return cephProblem.MatchString(name) }
