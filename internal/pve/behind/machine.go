// Package behind finds the nodes, guests and other hosts that lack updates, for `pxrun status --updates`. It only reads.
package behind

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/pve/health"
)

// Kind is what a machine is.
type Kind string

// The kinds.
const (
	Node Kind = "node"
	VM   Kind = "vm"
	CT   Kind = "ct"
	Host Kind = "host"
	// Guests stands for the guests of a cluster that could not be listed.
	Guests Kind = "guests"
)

// State is the verdict on a machine.
type State string

// The states.
const (
	// Behind machines have pending updates, an unfinished installation or a due restart.
	Behind State = "behind"
	// Unknown machines may be behind: they could not be read, or their package lists prove nothing.
	Unknown  State = "unknown"
	Current  State = "current"
	Stopped  State = "stopped"
	Template State = "template"
)

// States are all states, the most urgent first.
var States = []State{Behind, Unknown, Current, Stopped, Template}

// Machine is one row of the report. Its texts are not redacted.
type Machine struct {
	Site    string `json:"site,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	Kind    Kind   `json:"kind"`
	Name    string `json:"name,omitempty"`
	// ID and Node are set for a guest.
	ID    int    `json:"id,omitempty"`
	Node  string `json:"node,omitempty"`
	State State  `json:"state"`
	// Reason says what could not be read, or else why there may be more updates.
	Reason string `json:"reason,omitempty"`
	// Updates and Reboot are nil if they were not read.
	Updates *health.Updates `json:"updates"`
	Reboot  *Reboot         `json:"reboot"`
	// KeptBack are those of the updates that an upgrade does not install, because they need a removal or a missing package.
	KeptBack []string `json:"kept_back,omitempty"`
	// Held are the updates that the admin holds or that the distribution phases. They do not count.
	Held []string `json:"held,omitempty"`
	// Unfinished describes an installation that has not ended.
	Unfinished string `json:"unfinished,omitempty"`
	// Patched is when pxrun last patched the machine; zero if the machine has no such record.
	Patched time.Time `json:"patched,omitzero"`
}

// Reboot says whether installed updates still need a reboot or a restart to take effect.
type Reboot struct {
	Due     bool     `json:"due"`
	Reasons []string `json:"reasons,omitempty"`
	// Outdated are the services and programs of a guest or host that still map a replaced file. With OutdatedUnknown there may be more.
	Outdated        []string `json:"outdated,omitempty"`
	OutdatedUnknown bool     `json:"outdated_unknown,omitempty"`
}

// String names the machine within its cluster: pve1, or ct 200 (web).
func (m Machine) String() string {
	switch {
	case m.Kind == Guests:
		return "guests"
	case m.ID == 0:
		return m.Name
	case m.Name == "":
		return fmt.Sprintf("%s %d", m.Kind, m.ID)
	}
	return fmt.Sprintf("%s %d (%s)", m.Kind, m.ID, m.Name)
}

// judged sets the state from what was read. A machine is current only if everything was read, from complete lists.
func (m Machine) judged() Machine {
	if m.Updates != nil {
		m.Reason = cmp.Or(m.Reason, m.Updates.Incomplete)
	}
	if m.Reboot != nil && m.Reboot.OutdatedUnknown {
		m.Reason = cmp.Or(m.Reason, "some of its processes cannot be read")
	}
	switch {
	case m.pending() > 0 || m.Unfinished != "" || m.Reboot != nil && (m.Reboot.Due || len(m.Reboot.Outdated) > 0):
		m.State = Behind
	case m.Updates == nil || m.Reboot == nil || m.Reason != "":
		m.State = Unknown
	default:
		m.State = Current
	}
	return m
}

func (m Machine) unknown(reason string) Machine {
	m.State, m.Reason = Unknown, reason
	return m
}

func (m Machine) pending() int {
	if m.Updates == nil {
		return 0
	}
	return len(m.Updates.Packages)
}

func (m Machine) security() int {
	if m.Updates == nil {
		return 0
	}
	return len(m.Updates.Security)
}

// Sort orders machines by their state, and then by the number of their security updates and of all updates.
func Sort(all []Machine) {
	slices.SortStableFunc(all, func(a, b Machine) int {
		return cmp.Or(slices.Index(States, a.State)-slices.Index(States, b.State), b.security()-a.security(), b.pending()-a.pending())
	})
}
