package pve

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/forms"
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
		p.Subject = f.Subject
	}
	return p
}

// OfflineProblem is a member that does not answer, and that the others do not see.
func OfflineProblem(node string) checks.Problem {
	return checks.Problem{Check: checks.Offline, Node: node}
}

// UnreachableProblem is a node that cannot be read, and that is not known to be offline.
func UnreachableProblem(node string) checks.Problem {
	return checks.Problem{Check: "reachable", Node: node}
}

// MembershipProblem is a node that runs, and is not a full member.
func MembershipProblem(node string) checks.Problem {
	return checks.Problem{Check: "membership", Node: node}
}

// AbsenceProblem names a member that the others do not see, by whether it has answered. name is its name in the cluster.
func AbsenceProblem(states []NodeState, name string) checks.Problem {
	if s, asked := stateOf(states, name); asked && s.Err == nil {
		return MembershipProblem(s.Host)
	}
	return OfflineProblem(HostOf(states, name))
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
	if offset.Abs() > MaxSkewAtStart {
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

// Key is a guest as the names of problems have it: vm104 or ct200.
func (g Guest) Key() string {
	if g.Type == "lxc" {
		return "ct" + g.ID
	}
	return "vm" + g.ID
}

// GuestDownProblem is a guest, given by its Key, that should run and does not.
func GuestDownProblem(guest string) checks.Problem {
	return checks.Problem{Check: "guest_down", Subject: guest}
}

// CannotStartProblem is a guest, given by its Key, that would not start again after a shutdown.
func CannotStartProblem(guest string) checks.Problem {
	return checks.Problem{Check: "cannot_start", Subject: guest}
}

// BackupsProblem is a guest, given by its Key, without a usable backup. A fault other than "" says what else is wrong.
func BackupsProblem(guest, fault string) checks.Problem {
	return checks.Problem{Check: "backups", Subject: strings.TrimSuffix(guest+":"+fault, ":")}
}

// Finding describes a node that is not a full member.
func (j JoinState) Finding(node string) Finding {
	f := Finding{Severity: Critical, Node: node, Check: "join", Saw: j.Saw, Look: j.Look, Remedy: j.Remedy}
	switch j.Phase {
	case PhaseUnknown:
		f.Fault = UnreachableProblem(node)
	case PhaseOffline, PhaseReinstalled:
		f.Fault = MembershipProblem(node)
	case PhaseFresh:
		f.Subject = "fresh"
	default:
	}
	return f
}

// WithUnread adds a finding for each output of a node that is not understood, and removes the findings that only follow from it.
func WithUnread(found []Finding, node string, unread forms.List) []Finding {
	found = slices.DeleteFunc(found, func(f Finding) bool { return f.Check != forms.Check && unread.Explains(node, f.Problem()) })
	for _, u := range unread {
		f := Finding{
			Severity: Critical, Node: node, Check: forms.Check, Fault: u.Problem(node),
			Saw: u.Saw(), Want: forms.Want, Look: u.Look(), Remedy: u.Remedy(),
		}
		if u.Weight == forms.Minor {
			f.Severity = Warning
		}
		found = append(found, f)
	}
	return found
}

// HostOf is the inventory's name of a member, or its name in the cluster if it is not among the states.
func HostOf(states []NodeState, name string) string {
	s, _ := stateOf(states, name)
	return cmp.Or(s.Host, name)
}

// Loss is a lost part as the stored marks of incidents count it. An empty Node is that of the finding.
type Loss struct{ Node, Part string }

// Distinct makes one finding of those that name the same problem. The worst one leads.
func Distinct(findings []Finding) (out []Finding) {
	index := map[string]int{}
	for _, f := range findings {
		name := f.Problem().Name()
		if at, again := index[name]; again {
			out[at] = out[at].mergedWith(f)
			continue
		}
		index[name] = len(out)
		out = append(out, f)
	}
	return out
}

func (f Finding) mergedWith(other Finding) Finding {
	if severityRank[other.Severity] < severityRank[f.Severity] {
		f, other = other, f
	}
	f.Fault = f.Problem()
	f.Fault.Parts = slices.Concat(f.Fault.Parts, other.Fault.Parts)
	f.Losses = slices.Concat(f.Losses, other.Losses)
	f.Cause = cmp.Or(f.Cause, other.Cause)
	if f.Check == "links" { // every peer says the same
		return f
	}
	more := lists.Without(append([]string{other.Saw}, other.Consequences...), f.Saw)
	f.Consequences = lists.AppendNew(slices.Clone(f.Consequences), more...)
	if f.Node != other.Node && f.Severity == other.Severity {
		f.Node = f.Fault.Node
	}
	return f
}

// WithCauses lets the acceptance of a cause reach what follows from it directly, unless that can never be accepted.
func WithCauses(findings []Finding) []Finding {
	causes := map[string][]checks.Problem{}
	for _, f := range findings {
		if f.Cause != "" {
			causes[f.Cause] = append(causes[f.Cause], f.Problem())
		}
	}
	return lists.Map(findings, func(f Finding) Finding {
		if f.Problem().Acceptable() {
			f.Fault.Causes = slices.Concat(f.Fault.Causes, causes[f.Follows])
		}
		return f
	})
}

// Foreseen lets the acceptance of a finding about a node's next boot cover the problem that it predicts.
func Foreseen(p checks.Problem, finding string) checks.Problem {
	p.Causes = append(slices.Clone(p.Causes), checks.Problem{Check: "next_boot", Node: p.Node, Subject: finding})
	return p
}

// ForeseenIfOff is Foreseen for a problem that a disabled or masked unit explains. The failure of an enabled one is new.
func ForeseenIfOff(p checks.Problem, s NodeState, unit string) checks.Problem {
	if !s.Units[unit].IsSwitchedOff() {
		return p
	}
	return Foreseen(p, "service:"+unit)
}
