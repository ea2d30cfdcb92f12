package rolling

import "slices"

// inPlace reports whether the node is worked on beside its guests.
func (p *place) inPlace() bool { return p.node != nil && p.node.Work.InPlace }

const inPlaceAlone = "nodes that are not drained are upgraded one at a time"

// awayInPlace reports whether such a node is in its turn.
func (m *sim) awayInPlace() bool {
	return slices.ContainsFunc(m.s.Nodes, func(n Node) bool { return n.Work.InPlace && slices.Contains(m.away, n.Name) })
}

// emptied are those of some nodes that are drained, and may go down.
func (m *sim) emptied(nodes []int) []int {
	return slices.DeleteFunc(slices.Clone(nodes), func(at int) bool { return m.places[at].inPlace() })
}
