package failure

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Kind is the type of a part that can fail.
type Kind string

// The kinds, in the order of the table.
const (
	Node          Kind = "node"
	Location      Kind = "location"
	Cut           Kind = "cut"
	Link          Kind = "link"
	StorageServer Kind = "storage_server"
	Storage       Kind = "storage"
	QDevice       Kind = "qdevice"
)

// Row is the outcome of losing any one of its parts. The parts of a cut are the locations between which a line fails.
type Row struct {
	Kind     Kind     `json:"kind"`
	Parts    []string `json:"parts"`
	Survived bool     `json:"survives"`
	// Undecided says that only what is unknown keeps the failure from being survived.
	Undecided bool `json:"undecided,omitempty"`
	// Standalone says that the node is in no cluster, so quorum does not apply.
	Standalone bool `json:"standalone,omitempty"`
	Outcome
}

// Table predicts each single failure. Parts of one kind with the same outcome share a row.
func (c Cluster) Table() (rows []Row) {
	m := newModel(c)
	add := func(kind Kind, o Outcome, parts ...string) {
		o.Monitors = Count{} // the reasons have the counts that fall short
		o.Copies = nil
		i := slices.IndexFunc(rows, func(r Row) bool { return r.Kind == kind && reflect.DeepEqual(r.Outcome, o) })
		if i < 0 {
			rows = append(rows, Row{
				Kind: kind, Parts: parts, Survived: o.Survives(), Undecided: o.mayHold() && !o.Survives(), Standalone: c.Corosync == nil, Outcome: o,
			})
		} else {
			rows[i].Parts = lists.AppendNew(rows[i].Parts, parts...)
		}
	}
	for _, node := range onlineNodes(c.Ballot) {
		add(Node, m.predict(Loss{Nodes: []string{node}}), node)
	}
	locations := slices.Sorted(maps.Keys(c.Locations))
	for _, name := range locations {
		add(Location, m.withoutLocation(c.Locations[name]), name)
	}
	if len(locations) > 1 {
		add(Cut, m.withCut(), locations...)
	}
	for _, link := range c.links() {
		add(Link, m.withoutNetwork(link), strconv.Itoa(link))
	}
	for _, s := range m.providers {
		switch {
		case len(s.storages)+len(s.toStart) == 0:
		case s.guest != nil:
			add(StorageServer, m.predict(Loss{Guests: []int{s.guest.ID}}), s.guest.SID())
		case len(s.pools) > 0 && m.hasDisksOn(s.storage):
			o := m.predict(Loss{Pools: s.pools})
			o.Reasons = append([]string{"one OSD fails"}, o.Reasons...)
			add(Storage, o, s.storage)
		case s.storage != "" && s.host != "":
			add(Storage, m.withoutMachine(s.host), s.storage)
		case s.host != "" && !c.isNode(s.host):
			// Addresses that provide the same storage, such as iSCSI portals, count as one machine.
			portals := lists.Filter(c.Servers, func(other Server) bool { return lists.Overlap(other.Roles, s.roles) })
			names := lists.Map(portals, func(portal Server) string { return portal.Name })
			add(StorageServer, m.withoutMachine(names...), strings.Join(names, " and "))
		}
	}
	if c.Corosync != nil && c.Corosync.Device != nil {
		add(QDevice, m.predict(Loss{QDevice: true}), c.Corosync.Device.Host)
	}
	return rows
}

// withoutMachine predicts the loss of an external machine, which may have several names.
func (m *model) withoutMachine(names ...string) Outcome {
	o := m.predict(Loss{Servers: names})
	if !o.Storage {
		o.Reasons = append(o.Reasons, "pxrun cannot see whether it is redundant")
	}
	return o
}

func (c Cluster) links() (numbers []int) {
	if c.Corosync == nil || len(c.Corosync.Nodes) < 2 {
		return nil
	}
	for _, node := range c.Corosync.Nodes {
		numbers = lists.AppendNew(numbers, node.LinkNumbers()...)
	}
	slices.Sort(numbers)
	return numbers
}

// Forecast is the table with its limits, or the reason why there is no table.
type Forecast struct {
	Failures []Row `json:"failures,omitempty"`
	// FailureNotes say what the prediction cannot see.
	FailureNotes    []string `json:"failure_notes,omitempty"`
	FailuresUnknown string   `json:"failures_unknown,omitempty"`
}

// Forecast predicts each single failure.
func (c Cluster) Forecast() Forecast {
	notes := []string{"pxrun cannot see shared switches, cables or power, or redundancy inside a server."}
	if len(c.links()) > 0 {
		notes = append(notes, "A link's row is the loss of its whole network. Networks without a link have no row.")
	}
	if len(c.Locations) > 0 {
		notes = append(notes, c.locationNotes()...)
	}
	return Forecast{Failures: c.Table(), FailureNotes: notes}
}

func (c Cluster) locationNotes() (notes []string) {
	if unknown := lists.Without(onlineNodes(c.Ballot), c.locatedNodes()...); len(unknown) > 0 {
		notes = append(notes, "The location of "+humanize.Few(unknown, 5)+" is unknown, and is assumed to be a separate one.")
	}
	return notes
}
