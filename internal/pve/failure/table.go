package failure

import (
	"maps"
	"reflect"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Kind is the type of a part that can fail.
type Kind string

// The kinds, in the order of the table.
const (
	Node          Kind = "node"
	Location      Kind = "location"
	Link          Kind = "link"
	StorageServer Kind = "storage_server"
	QDevice       Kind = "qdevice"
)

// Row is the outcome of losing any one of its parts.
type Row struct {
	Kind     Kind     `json:"kind"`
	Parts    []string `json:"parts"`
	Survived bool     `json:"survives"`
	Outcome
}

// Table predicts each single failure. Parts of one kind with the same outcome share a row.
func (c Cluster) Table() (rows []Row) {
	m := newModel(c)
	add := func(kind Kind, part string, loss Loss) {
		o := m.predict(loss)
		o.Monitors = Count{} // the reasons have the counts that fall short
		o.Copies = nil
		i := slices.IndexFunc(rows, func(r Row) bool { return r.Kind == kind && reflect.DeepEqual(r.Outcome, o) })
		if i < 0 {
			rows = append(rows, Row{Kind: kind, Parts: []string{part}, Survived: o.Survives(), Outcome: o})
		} else {
			rows[i].Parts = append(rows[i].Parts, part)
		}
	}
	for _, node := range onlineNodes(c.Ballot) {
		add(Node, node, Loss{Nodes: []string{node}})
	}
	for _, name := range slices.Sorted(maps.Keys(c.Locations)) {
		add(Location, name, Loss{Nodes: c.Locations[name]})
	}
	for _, link := range c.links() {
		add(Link, strconv.Itoa(link), Loss{Links: []int{link}})
	}
	for _, s := range m.providers {
		switch {
		case len(s.storages)+len(s.toStart) == 0:
		case s.guest != nil:
			add(StorageServer, s.guest.SID(), Loss{Guests: []int{s.guest.ID}})
		case s.host != "" && !slices.Contains(m.nodes, s.host):
			add(StorageServer, s.host, Loss{Servers: []string{s.host}})
		}
	}
	if c.Corosync != nil && c.Corosync.Device != nil {
		add(QDevice, c.Corosync.Device.Host, Loss{QDevice: true})
	}
	return rows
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
