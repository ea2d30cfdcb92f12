package checks

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// A check, such as "zfs", finds problems with names such as "zfs:pve1:rpool". A problem stops a run unless the user
// accepts it by that name. The catalogue has one Entry for each check, which says how its problems are named and
// whether they can be accepted. The entries are in the catalogue_*.go files; the checks themselves are in other
// packages.

// Offline is the check for a node that is switched off. Its problem is the cause of many others.
const Offline = "offline"

// Acceptability says how the problems of a check can be accepted.
type Acceptability int

const (
	// Never is for problems with which no run can work safely.
	Never Acceptability = iota
	// ByFullName is for problems that endanger quorum or data.
	ByFullName
	// ByPattern also allows a wildcard.
	ByPattern
)

// Entry describes one check. Its text is the file pages/NAME.md of the package internal/app/explain.
type Entry struct {
	Name string
	// Forms are the names of its problems, with placeholders in capitals, such as "zfs:NODE:POOL".
	Forms  []string
	Accept Acceptability
	// A problem has a level of severity, which starts at 1. Levels names the levels from 2 on, as in "disk:pve1:/+critical".
	// Without such names, the level is the number of lost parts, as in "raid:pve1:md0+2".
	Levels []string
	// FatalLevel, if set, is the lowest level that cannot be accepted.
	FatalLevel int
	// FailsRunAnyway are patterns of the problems with which a plan would pass, and the run would then fail.
	// They can be accepted, but pxrun does not suggest that.
	FailsRunAnyway []string
	// OutageRisk are patterns of the problems whose acceptance can leave a node unbootable or unreachable, or a guest down.
	// Only pxrun explain shows how to accept those (ADR 133). NoOutageRisk are exceptions from these patterns.
	OutageRisk, NoOutageRisk []string
	// Redundancy means that the check finds the loss of a redundant part of a node, such as a mirrored disk.
	Redundancy bool
	// Reads is for a check that judges each node alone. It names the probes, such as "h_zfs", whose output package health judges.
	Reads []string
	// OwnNode means that such a problem has its cause on the node itself, and never in the outage of another node.
	OwnNode bool
	// Transient means that the check's problems end without intervention.
	Transient bool
	// Unread means that the check reports a node that is running but cannot be read.
	Unread bool
}

// everyProblem is the pattern for all problems of a check.
var everyProblem = []string{"*"}

// vitalServices are patterns for the services without which a node is unreachable after a boot, or starts no guest.
// Accepting such a service as stopped also accepts that it is disabled.
func vitalServices(check string) (patterns []string) {
	for _, name := range []string{"networking", "ssh", "corosync", "pve-cluster", "pve-guests", "pve-ha-lrm"} {
		patterns = append(patterns, check+":NODE:"+name, check+":NODE:"+name+".service")
	}
	return patterns
}

var catalogue = sync.OnceValue(func() map[string]Entry {
	byName := map[string]Entry{}
	for _, e := range slices.Concat(healthChecks, maintenanceChecks, preflightChecks, upgradeChecks, incidentChecks) {
		byName[e.Name] = e
	}
	return byName
})

// entryOf returns a check's entry. An unknown check gets the zero Entry, whose problems cannot be accepted.
func entryOf(check string) Entry { return catalogue()[check] }

// EntryFor is the entry for the name of a problem.
func EntryFor(name string) Entry { return entryOf(CheckOf(name)) }

// OfStatus lists the health checks of pxrun status, in the order of their table.
func OfStatus() []Entry { return healthChecks }

// All lists the checks by name.
func All() []Entry {
	return slices.SortedFunc(maps.Values(catalogue()), func(a, b Entry) int { return cmp.Compare(a.Name, b.Name) })
}
