// Package failure predicts what happens to a cluster when some of its parts are lost (ADR 136). It performs no I/O.
package failure

import (
	"net/netip"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// Cluster is a cluster as it is, or as a plan would build it. Only Ballot is required.
type Cluster struct {
	Ballot pve.Ballot
	// Corosync provides the links, and the QDevice's tie breaker.
	Corosync *pve.CorosyncConf
	// DeadLinks are the numbers of the links that are already down, by node.
	DeadLinks map[string][]int
	// Locations are the nodes of each location, by a name such as "datacenter a". Locations may overlap.
	Locations map[string][]string
	Ceph      *Ceph
	// Site provides the guests, the storages, HA and the nodes' free memory.
	Site *guest.Site
	// Roles are those of the infrastructure guests, Servers the other machines that provide something.
	Roles   infra.Roles
	Servers []Server
	// Networks are those on the interface of each link. Hops are the addresses through which the nodes reach each server.
	Networks map[int][]netip.Prefix
	Hops     map[infra.Role][]netip.Addr
	// Replicas are by node. If it is nil, each enabled job counts as a replica.
	Replicas map[string]storage.Replicas
	// Interfaces are the nodes' present ones in a plan, where a later task may add more. Nodes without an entry are not compared.
	Interfaces map[string][]string
	// Units has the services of the nodes that were read.
	Units map[string]map[string]pve.Unit
	// Inactive has the findings about storages that do not work, by node.
	Inactive map[string][]pve.Finding
	// Doubts apply to every loss. FailoverDoubts apply only if a node or an OSD stops.
	Doubts, FailoverDoubts []Doubt
}

// Server is a node or an external machine that provides storage or the QDevice.
type Server struct {
	// Name is the name of the node, or the address of the external machine.
	Name  string
	Roles []infra.Role
	// Storage is the ID of a shared storage whose machine is unknown, such as a Fibre Channel array.
	Storage string
	// Located says that the site declares the location of an external machine. Neighbours are the nodes in that location.
	Located    bool
	Neighbours []string
}

// Loss is a set of parts that fail at the same time, and do not return.
type Loss struct {
	Nodes []string
	// Links are corosync links that fail on all nodes.
	Links   []int
	QDevice bool
	// Servers are names of external servers, Guests the IDs of infrastructure guests.
	Servers []string
	Guests  []int
	// Unreachable are what the nodes no longer reach. CephNetwork says that Ceph's daemons no longer reach each other.
	Unreachable []infra.Role
	CephNetwork bool
	// Pools are Ceph pools that lose one OSD.
	Pools []string
	// Cut are nodes that keep running, but lose their connection to all other nodes.
	Cut []string
}

// Outcome is the state in which the cluster settles. Guests that it does not list are unaffected.
type Outcome struct {
	Quorum bool  `json:"quorum"`
	Votes  Count `json:"votes"`
	// Fenced are the nodes that reset themselves, because they lose quorum while their watchdog is armed.
	Fenced []string `json:"fenced,omitempty"`
	// Storage is false if Ceph, a pool or a shared storage for guest disks stops.
	Storage      bool     `json:"storage"`
	LostStorages []string `json:"lost_storages,omitempty"`
	// Monitors and Copies are Ceph's. Copies has the worst case of each pool.
	Monitors Count            `json:"-"`
	Copies   map[string]Count `json:"-"`
	// Restarted are started by HA on another node. Down stop, and stay down.
	Restarted []Guest `json:"restarted,omitempty"`
	Down      []Guest `json:"down,omitempty"`
	// Hung keep their process, but lose a disk or a server. Paused do so only until the server has restarted.
	Hung   []Guest `json:"hung,omitempty"`
	Paused []Guest `json:"paused,omitempty"`
	// Reasons explain what happens to quorum, storage and other services.
	Reasons []string `json:"reasons,omitempty"`
	// Unknown is what pxrun cannot predict. The other fields assume that it ends well.
	Unknown []Doubt `json:"unknown,omitempty"`
}

// Doubt is a reason why a part of an outcome is unknown.
type Doubt struct {
	About Aspect `json:"about"`
	Why   string `json:"why"`
}

// Aspect is a part of an outcome.
type Aspect string

// The aspects.
const (
	OfQuorum  Aspect = "quorum"
	OfStorage Aspect = "storage"
	OfGuests  Aspect = "guests"
)

// Count compares the remaining votes, monitors or copies with their minimum.
type Count struct {
	Left   int `json:"left"`
	Needed int `json:"needed"`
}

// Holds reports whether enough are left.
func (c Count) Holds() bool { return c.Left >= c.Needed }

// Guest is a running guest that a loss affects.
type Guest struct {
	ID   int    `json:"id"`
	SID  string `json:"sid"`
	Name string `json:"name,omitempty"`
	// Target is the node on which HA is expected to restart the guest.
	Target string `json:"target,omitempty"`
	// PossibleTargets replaces Target if the node depends on the order in which HA fences the lost nodes.
	PossibleTargets []string `json:"possible_targets,omitempty"`
	Cause           Cause    `json:"cause,omitempty"`
	Why             string   `json:"why,omitempty"`
	// ReplicaAge is the span of data that a restart from a replica loses.
	ReplicaAge time.Duration `json:"replica_age_ns,omitempty"`
}

// LacksPart reports whether a node that HA may choose lacks something that the guest needs to start.
func (g Guest) LacksPart() bool { return g.Cause == LocalPart || g.Cause == Choice }

// Cause classifies why a guest does not run, or why its restart is at risk.
type Cause string

// The causes.
const (
	Failed    Cause = "failed" // the guest itself is the lost part
	NoHA      Cause = "no_ha"
	Disarmed  Cause = "ha_disarmed"
	NoQuorum  Cause = "quorum"
	NoTarget  Cause = "ha_rule"
	LocalPart Cause = "local_resource"
	NoMemory  Cause = "memory"
	NoServer  Cause = "dependency"
	// Choice marks a guest that can start on only some of the nodes that HA may choose.
	Choice Cause = "ha_choice"
	// FencingOrder marks the worst case of a guest that fares better if HA fences the lost nodes in another order.
	FencingOrder Cause = "fencing_order"
)

// Survives reports whether pxrun knows that quorum and storage hold, and that every HA guest runs afterwards.
func (o Outcome) Survives() bool { return o.mayHold() && len(o.Unknown) == 0 }

func (o Outcome) mayHold() bool {
	stranded := slices.ContainsFunc(o.Down, func(g Guest) bool { return g.Cause != NoHA && g.Cause != Failed })
	atRisk := slices.ContainsFunc(o.Restarted, func(g Guest) bool { return g.Cause != "" })
	guestsRun := !stranded && !atRisk && len(o.Hung) == 0
	return o.Quorum && o.Storage && guestsRun
}

// Without predicts the outcome of a loss. Parts that are already down stay down.
func (c Cluster) Without(loss Loss) Outcome { return newModel(c).predict(loss) }

// prediction is the working state for one loss.
type prediction struct {
	*model
	Outcome
	loss Loss
	// quorate are the nodes that keep quorum.
	quorate []string
	// gone are the lost nodes, and those on the far side of a cut.
	gone []string
	// stopped has the guests that went down. Those that HA restarts have a Target or PossibleTargets.
	stopped map[int]Guest
}

func (m *model) predict(loss Loss) Outcome {
	p := &prediction{model: m, loss: loss, stopped: map[int]Guest{}}
	p.settleQuorum()
	p.countCeph()
	p.recoverGuests()
	p.followDependencies()
	p.Unknown = lists.AppendNew(p.Unknown, m.Doubts...)
	if len(p.gone)+len(p.Fenced)+len(loss.Pools) > 0 {
		p.Unknown = lists.AppendNew(p.Unknown, m.FailoverDoubts...)
	}
	return p.Outcome
}

func (p *prediction) addReason(text string) { p.Reasons = lists.AppendNew(p.Reasons, text) }

func (o *Outcome) addDoubt(about Aspect, why string) {
	o.Unknown = lists.AppendNew(o.Unknown, Doubt{about, why})
}

// interrupts reports whether a node fails or resets itself.
func (p *prediction) interrupts(node string) bool {
	return slices.Contains(p.loss.Nodes, node) || slices.Contains(p.Fenced, node)
}

func (p *prediction) stops(g *guest.Guest) bool {
	return p.interrupts(g.Node) || slices.Contains(p.loss.Guests, g.ID)
}

func affected(g *guest.Guest, cause Cause, why string) Guest {
	return Guest{ID: g.ID, SID: g.SID(), Name: g.Name, Cause: cause, Why: why}
}
