package pve

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// This file names the problems that several packages find. A node is given by its name in the inventory.

// Worse is the second level of a problem. Its check has a word for it, such as "critical".
const Worse = 2

// Problem is the finding's fault as the catalogue names it.
func (f Finding) Problem() checks.Problem {
	p := f.Fault
	if p.Check == "" {
		p.Check = f.Check
		p.Node = f.Node
		p.Subject = cmp.Or(p.Subject, f.Subject)
	}
	p.Legacy = f.Check
	p.LegacyNode = f.Node
	return p
}

// OfflineProblem is a member that does not answer, and that the others do not see.
func OfflineProblem(node string) checks.Problem {
	return checks.Problem{Check: checks.Offline, Node: node}
}

// ReachableProblem is a node that cannot be read, and that is not known to be offline.
func ReachableProblem(node string) checks.Problem {
	return checks.Problem{Check: "reachable", Node: node}
}

// MembershipProblem is a node that runs, and is not a full member.
func MembershipProblem(node string) checks.Problem {
	return checks.Problem{Check: "membership", Node: node}
}

// NoQuorumProblem is a cluster without quorum.
func NoQuorumProblem() checks.Problem { return checks.Problem{Check: "quorum", Level: Worse} }

// MaintenanceProblem is a node in HA's maintenance mode.
func MaintenanceProblem(node string) checks.Problem {
	return checks.Problem{Check: "maintenance", Node: node}
}

// TimeProblem is a clock that is not synchronised, or is off by the offset.
func TimeProblem(node string, offset time.Duration) checks.Problem {
	p := checks.Problem{Check: "time", Node: node}
	if offset.Abs() > time.Second {
		p.Level = Worse
	}
	return p
}

// UnitProblem is a stopped service of Proxmox VE, with or without its suffix, or any failed unit.
func UnitProblem(node, unit string) checks.Problem {
	service := strings.TrimSuffix(unit, ".service")
	if slices.Contains(Services, service) || service == "corosync-qdevice" {
		return checks.Problem{Check: "services", Node: node, Subject: service}
	}
	return checks.Problem{Check: "units", Node: node, Subject: unit}
}

// StorageProblem is a storage that is inactive or hangs on a node.
func StorageProblem(node, storage string) checks.Problem {
	everywhere := checks.Problem{Check: "storage", Subject: storage}
	return checks.Problem{Check: "storage", Node: node, Subject: storage, Causes: []checks.Problem{everywhere}}
}

// StorageProblems names a storage that is dead on some of the nodes that use it: once if on all, else for each node.
func StorageProblems(storage string, deadOn []string, users int) []checks.Problem {
	each := lists.Map(deadOn, func(node string) checks.Problem { return StorageProblem(node, storage) })
	if len(deadOn) < max(users, 2) {
		return each
	}
	return []checks.Problem{{Check: "storage", Subject: storage, Parts: each}}
}

// HAProblem is an HA resource in a bad state, given as "vm:104". Other subjects are "master" and "disarmed".
func HAProblem(subject string) checks.Problem {
	return checks.Problem{Check: "ha", Subject: strings.Replace(subject, ":", "", 1)}
}

// LRMProblem is a node whose LRM does not report.
func LRMProblem(node string) checks.Problem { return checks.Problem{Check: "ha", Node: node} }
