package rolling

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// set is a number of nodes that go at once. They are out, and their guests have moved.
type set struct {
	nodes []int
	// because is why the first of them goes now, why why there are no more.
	because, why string
	guests       []leaving
}

// limit is how many nodes may be out at once: in all, or in the site of a node.
func (m *sim) limit(of *Node) int {
	l := m.s.Max
	if l.Count > 0 || l.Percent <= 0 {
		return max(l.Count, 1)
	}
	total := 0
	for _, site := range append(lists.Map(m.s.Nodes, func(n Node) string { return n.Site }), m.s.DoneSites...) {
		if !l.PerSite || of == nil || site == of.Site {
			total++
		}
	}
	return max(total*l.Percent/100, 1)
}

// crowded reports whether no more nodes may go beside a set and those that are away, for the number of them alone.
func (m *sim) crowded(nodes []int, one *Node) bool {
	n := 0
	count := func(p *place) {
		if !m.s.Max.PerSite || p.node != nil && p.node.Site == one.Site {
			n++
		}
	}
	for _, at := range nodes {
		count(&m.places[at])
	}
	out := slices.Concat(m.away, m.counted)
	if m.s.Max.PerSite {
		out = append(out, m.s.Failed...) // they have their place; of a number for all, whoever asks has taken them off
	}
	slices.Sort(out)
	for _, name := range slices.Compact(out) {
		if at, ok := m.at[name]; ok {
			count(&m.places[at])
		}
	}
	return n >= m.limit(one)
}

// spare are those that may go beside the nodes that are away.
func (m *sim) spare(left []int) []int {
	return slices.DeleteFunc(slices.Clone(left), func(at int) bool { return m.crowded(nil, m.places[at].node) })
}

// canaries reports whether the nodes of a round go alone because they are the first.
func (m *sim) canaries(number int) bool { return number < m.s.Canary }

// wrong is what votes or Ceph say against a set; nil if nothing.
func (m *sim) wrong(nodes []int) *Block {
	if b := m.sharedOutage(nodes); b != nil {
		return b
	}
	if b := m.lacksVotes(nodes); b != nil {
		return b
	}
	_, b := m.lacksCeph(nodes)
	return b
}

// choose chooses the nodes that go next, takes them out and moves their guests. There is more than one only if votes, Ceph and
// memory bear it and no guest is left without a place by it.
func (m *sim) choose(left []int, alone bool) set {
	s := m.gather(left, alone)
	for {
		for _, at := range s.nodes {
			m.places[at].out = true
		}
		s.guests = m.drain(s.nodes)
		if len(s.nodes) == 1 || !slices.ContainsFunc(s.guests, func(l leaving) bool { return l.plan.Fate == Blocked && !l.fixed }) {
			return s
		}
		m.undo(s)
		s.why = fmt.Sprintf("with %d nodes in parallel, the guests would not fit on the other nodes", len(s.nodes))
		s.nodes = s.nodes[:len(s.nodes)/2]
	}
}

// undo brings the guests of a set back.
func (m *sim) undo(s set) {
	for k := len(s.guests) - 1; k >= 0; k-- {
		m.undoMove(&s.guests[k])
	}
	for _, at := range s.nodes {
		m.places[at].out = false
	}
}

// undoMove brings a guest back, if it has moved.
func (m *sim) undoMove(l *leaving) {
	if l.to < 0 {
		return
	}
	if space := m.places[l.to].space; space != nil {
		for _, v := range l.move.New {
			if _, known := space[v.Storage]; known {
				space[v.Storage] += v.Size
			}
		}
	}
	m.move(l.i, l.before.at)
	r := &m.guests[l.i]
	r.home, r.moved, r.Jobs = l.before.home, l.before.moved, l.before.jobs
	l.to = -1
}

// gather finds nodes that may go at once as far as their number, votes, Ceph and the sum of memory say.
func (m *sim) gather(left []int, alone bool) set {
	first, because := m.next(left)
	s := set{nodes: []int{first}, because: because}
	p := &m.places[first]
	if p.inPlace() {
		s.why = inPlaceAlone
		return s
	}
	if alone {
		s.why = "the first nodes are processed one at a time"
		return s
	}
	if m.crowded(s.nodes, p.node) && !m.s.Max.PerSite || m.wrong(s.nodes) != nil {
		s.why = m.most(p.node)
		return s
	}
	through := m.through()
	others := slices.DeleteFunc(slices.Clone(left), func(at int) bool {
		o := &m.places[at]
		return at == first || o.inPlace() || m.turn(o) != m.turn(p) || o.ahead != p.ahead
	})
	slices.SortFunc(others, func(a, b int) int {
		if m.before(&m.places[a], &m.places[b], through) {
			return -1
		}
		return 1
	})
	free := through + m.waiting(left)
	free -= max(p.free, 0) + p.capacity - p.free
	for _, at := range others {
		o := &m.places[at]
		if m.crowded(s.nodes, o.node) {
			s.why = m.most(o.node)
			continue
		}
		if used := o.capacity - o.free; free < used+max(o.free, 0) && !m.s.Overcommit {
			s.why = fmt.Sprintf("adding %s to the batch would leave too little free memory", o.name)
			continue
		}
		if b := m.wrong(append(s.nodes, at)); b != nil {
			s.why = b.Saw
			continue
		}
		s.nodes = append(s.nodes, at)
		free -= max(o.free, 0) + o.capacity - o.free
	}
	return s
}

func (m *sim) most(of *Node) string {
	if m.s.Max.PerSite {
		return fmt.Sprintf("the batch size is limited to %d for site %q", m.limit(of), of.Site)
	}
	return fmt.Sprintf("the batch size is limited to %d", m.limit(of))
}

// waiting is the memory that is free on nodes that are yet to go.
func (m *sim) waiting(left []int) (sum int64) {
	for _, at := range left {
		if p := &m.places[at]; !p.out && p.unfit == "" {
			sum += max(p.free, 0)
		}
	}
	return sum
}

// round goes through with a set: what is left while it is out, what is done on each node, and who comes home.
func (m *sim) round(s set) (Round, []Block) {
	down := m.emptied(s.nodes)
	outage := m.outage(s)
	m.arbiter = outage.Arbiter
	defer func() { m.arbiter = "" }()
	r := Round{Why: s.why, Votes: m.votes(down)}
	blocks := m.harmBlocks(s, outage.Harms)
	if b := m.lacksNumber(m.places[s.nodes[0]].node); b != nil {
		blocks = append(blocks, *b)
	}
	if b := m.lacksVotes(down); b != nil {
		m.explainHeldArbiter(s, b)
		blocks = append(blocks, *b)
	}
	said, b := m.lacksCeph(down)
	if len(down) == 0 {
		said, b = "", nil
	}
	if r.Ceph = said; b != nil {
		blocks = append(blocks, *b)
		r.Ceph = b.Saw
	}
	for k := range blocks {
		blocks[k].Node = m.places[s.nodes[0]].name
	}
	r.Headroom, r.Least = m.headroom()
	for _, at := range s.nodes {
		step := m.step(at, s)
		for _, b := range []*Block{m.unready(&m.places[at]), m.own(at, step.Guests)} {
			if b != nil {
				b.Node = step.Node
				blocks = append(blocks, *b)
			}
		}
		blocks = append(blocks, BlocksOf(step.Guests)...)
		r.Nodes = append(r.Nodes, step.Node)
		r.Steps = append(r.Steps, step)
	}
	for _, at := range s.nodes {
		m.finish(at)
	}
	for k, at := range s.nodes {
		if !m.s.Policies.NoSuccessor {
			r.Steps[k].Home = m.home(at, s.guests)
		}
		for _, g := range r.Steps[k].Home {
			blocks = append(blocks, g.Blocks...)
		}
	}
	m.times(&r)
	return r, blocks
}

// step is what happens to one node of a set, times left out.
func (m *sim) step(at int, s set) Step {
	p := &m.places[at]
	step := Step{Node: p.name, Why: s.because, Work: p.node.Work.String(), Reboot: p.node.Work.Reboot}
	step.InPlace = p.inPlace()
	if m.single() {
		step.Why = "it is the only node"
	}
	if step.Reboot == "" {
		step.Reboot = Perhaps
	}
	if at != s.nodes[0] {
		step.Why = "votes, Ceph and memory allow work on this node in parallel"
	}
	for k := range s.guests {
		if s.guests[k].plan.From == p.name {
			step.Guests = append(step.Guests, s.guests[k].plan)
		}
	}
	return step
}

// String says what is done: "12 packages, reboot: kernel 6.17.4-1-pve".
func (w Work) String() string {
	var parts []string
	switch {
	case w.Packages > 0 && w.Unsure:
		parts = append(parts, "packages")
	case w.Packages > 0:
		parts = append(parts, packages.Count(w.Packages))
	}
	why := ""
	if w.Why != "" {
		why = ": " + w.Why
	}
	if w.Manual {
		return strings.Join(append(parts, "manual work"), ", ")
	}
	if w.Ceph && w.Reboot != Yes {
		parts = append(parts, "restart Ceph's daemons")
	}
	if w.Drain != "" {
		parts = append(parts, "drain: "+w.Drain)
	}
	switch {
	case w.InPlace:
		parts = append(parts, "no migrations")
	case w.MayStay && w.Reboot == No:
		parts = append(parts, "perhaps a drain")
	case w.MayStay:
		parts = append(parts, "perhaps a drain and a reboot")
	case w.Reboot == Yes:
		parts = append(parts, "reboot"+why)
	case w.Reboot == No && w.Packages > 0:
		parts = append(parts, "no reboot")
	case w.Reboot == No:
	default:
		parts = append(parts, "perhaps a reboot"+why)
	}
	if w.OldVMs {
		parts = append(parts, "VMs get the installed QEMU")
	}
	if len(parts) == 0 {
		return "nothing"
	}
	return strings.Join(parts, ", ")
}
