// Package incident answers one question: what has happened to a cluster since a mark? A cluster heals itself, so its
// present state does not tell. The answer comes from traces that the nodes keep anyway (ADR 100).
package incident

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// Kind is the check in an incident's name. Redundancy stands for several checks.
type Kind string

// The kinds of incidents.
const (
	Boot        Kind = "boot"
	Crash       Kind = "crash"
	Paused      Kind = "paused"
	Start       Kind = "start"
	Agent       Kind = "agent"
	Function    Kind = "function"
	Daemon      Kind = "daemon"
	Kernel      Kind = "kernel"
	NIC         Kind = "nic"
	Backup      Kind = "backup"
	Replication Kind = "replication"
	Redundancy  Kind = "redundancy"
	Storage     Kind = "storage"
	// StorageError is a message of the kernel about a controller, a disk or a file system.
	StorageError Kind = "storage_error"
	// Hardware is an IOMMU error, an uncorrected error of a processor or memory, or a lost NIC.
	Hardware Kind = "hardware"
	// LostDevice is a container that has started without a device of its node.
	LostDevice Kind = "device"
	// Unread is a node whose traces cannot be read. It ends when they can.
	Unread Kind = "unread"
)

// Incident is something that has happened since a mark, and that neither a run nor a person's task explains.
type Incident struct {
	// Name is that of its problem, with @TIME if a trace tells the time. An older record may have a former name.
	Name string `json:"name"`
	Kind Kind   `json:"kind"`
	Node string `json:"node,omitempty"`
	// At is by the node's clock. It is the time of the reading if Seen is set.
	At time.Time `json:"at"`
	// Seen says that this is a present state, whose beginning is not known.
	Seen bool   `json:"seen,omitempty"`
	What string `json:"what"`
	Look string `json:"look,omitempty"`
	// Function names the function that has failed, if that is the incident. lasting says that it has had time to start.
	Function string `json:"function,omitempty"`
	lasting  bool
	// Packages are those that the node got, as "NAME VERSION", the likeliest causes first.
	Packages []string `json:"packages,omitempty"`
	// CanRollBack says that a rollback could take the update back.
	CanRollBack bool `json:"way_back,omitempty"`
	// Former are the names that older records know it by, where they differ from Name.
	Former []string `json:"former,omitempty"`
	// Causes name the problems that would explain it. Accepting one of them accepts the incident.
	Causes  []string `json:"causes,omitempty"`
	Attempt Attempt  `json:"attempt,omitzero"`

	// state is the problem of the finding that it comes from. It is not stored.
	state   checks.Problem
	subject string
	// trouble is what a mark remembers of it if it was there before.
	trouble string
}

// Event says what happened, when and where.
func (i Incident) Event() string {
	when := i.At.Local().Format("2006-01-02 15:04:05 MST")
	if i.Seen {
		when = "seen " + when
	}
	if i.Node == "" {
		return fmt.Sprintf("%s (%s)", i.What, when)
	}
	return fmt.Sprintf("%s: %s (%s)", i.Node, i.What, when)
}

// String adds the node's packages to Event.
func (i Incident) String() string {
	if i.Node == "" || (i.OfCeph() && len(i.Packages) == 0) { // Ceph's daemons may restart long after their installation
		return i.Event()
	}
	return i.Event() + "; " + Got(i.Node, i.Packages)
}

// OfCeph reports whether the incident concerns a Ceph daemon or Ceph's state.
func (i Incident) OfCeph() bool { return checks.OfCeph(i.Problem().Name()) }

// MayBeTemporary reports whether ordinary life looks the same for a while: an agent is silent while its guest reboots.
func (i Incident) MayBeTemporary() bool {
	return i.Seen && i.Kind != Paused && i.Kind != LostDevice && !i.lasting
}

// DependsOn reports whether a host's read can show that an incident which may pass has ended.
func (i Incident) DependsOn(host, read string) bool {
	isTrace := strings.HasPrefix(read, "i_")
	isFunctionTest := strings.HasPrefix(read, "f_")
	switch {
	case read == "id", read == "i_uptime": // together, they give the time of the boot
		return host == i.Node || i.Kind == Storage
	case i.Function != "":
		return host == i.Node && (isFunctionTest || read == "units")
	case i.Kind == Agent:
		return host == i.Node && slices.Contains([]string{"i_agents", "i_running", "i_tasks"}, read)
	default: // a finding of the health report, which all nodes contribute to
		return !isTrace && !isFunctionTest
	}
}

// Problem is the incident as the catalogue names it.
func (i Incident) Problem() checks.Problem {
	p := checks.Parse(i.Name, i.Node)
	p.Causes = slices.Concat(i.state.Causes, i.causes())
	p.Parts = i.state.Parts
	if i.Kind == Storage {
		p = pve.StorageProblem(p.Node, p.Subject)
	}
	p.Former = i.Former
	if len(p.Former) == 0 {
		p.Former = []string{i.Name}
	}
	return p
}

// series is what marks know it by: KIND:NODE:SUBJECT.
func (i Incident) series() string {
	parts := lists.Without([]string{string(i.Kind), i.Node, i.subject}, "")
	return strings.Map(plain, strings.Join(parts, ":"))
}

// plain keeps a name free of what a shell, HCL or a pattern would take for its own.
func plain(r rune) rune {
	letter := 'a' <= r && r <= 'z'
	capital := 'A' <= r && r <= 'Z'
	if letter || capital || strings.ContainsRune("0123456789:._", r) {
		return r
	}
	return '-'
}

// CanRollBack reports whether a rollback could take the update back that some incidents have followed.
func CanRollBack(all []Incident) bool {
	return slices.ContainsFunc(all, func(i Incident) bool { return i.CanRollBack && !i.OfCeph() })
}

// Open leaves out the incidents that are accepted.
func Open(all []Incident, accepted []string) []Incident {
	return lists.Filter(all, func(i Incident) bool { return !i.AcceptedBy(accepted) })
}

// AcceptedBy reports whether the names that a record keeps accept it.
func (i Incident) AcceptedBy(names []string) bool {
	return checks.Policy{}.WithIncidents(names).Allows(i.Problem())
}

// Repeats reports whether another incident is the same thing, at whatever time. An event does not repeat a state.
func (i Incident) Repeats(other Incident) bool {
	if slices.Contains(i.Former, other.Name) || slices.Contains(other.Former, i.Name) {
		return true
	}
	own, _, timed := strings.Cut(i.Problem().Name(), "@")
	others, _, otherTimed := strings.Cut(other.Problem().Name(), "@")
	return own == others && (timed == otherTimed || i.Kind != Redundancy)
}
