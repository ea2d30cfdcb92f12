package rolling

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// without are the names of nodes that do not vote while a set is out: the set itself, those that are away, and those whose
// state is not known.
func (m *sim) without(set []int) []string {
	names := slices.Concat(m.away, m.foreign, m.s.Failed)
	for _, at := range set {
		names = append(names, m.places[at].name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// others are nodes that are out without the run's doing: offline, or out of service and not to be released by the run.
func (m *sim) others() (names []string) {
	for i := range m.places {
		p := &m.places[i]
		if slices.Contains(m.s.Failed, p.name) || slices.Contains(m.s.Away, p.name) {
			continue
		}
		if !m.x.Online(p.name) || (p.maintained || p.drained) && p.back {
			names = append(names, p.name)
		}
	}
	return names
}

// lacksNumber is what is wrong with taking one node more away; nil if nothing is. With a limit for each site, nodes that have failed
// in this run hold their place too.
func (m *sim) lacksNumber(one *Node) *Block {
	failed := slices.DeleteFunc(slices.Clone(m.s.Failed), func(name string) bool {
		at, ok := m.at[name]
		return !m.s.Max.PerSite || !ok || m.places[at].node == nil || m.places[at].node.Site != one.Site
	})
	if len(m.counted)+len(failed) == 0 || !m.crowded(nil, one) {
		return nil
	}
	var saw []string
	is := func(names []string, what string) {
		switch len(names) {
		case 0:
		case 1:
			saw = append(saw, names[0]+" is "+what)
		default:
			saw = append(saw, strings.Join(names, ", ")+" are "+what)
		}
	}
	is(m.counted, "already offline or in maintenance, not because of this run")
	is(failed, "already out of service after failing in this run")
	fix := "bring the node online, or end its maintenance"
	if i := slices.IndexFunc(m.counted, func(name string) bool { return slices.Contains(m.s.Drained, name) }); i >= 0 {
		fix = "a drain has left " + m.counted[i] + " out of service: resume or release that run (pxrun status shows its ID)"
	}
	return m.nameAbsences(&Block{
		Gate: AwayGate, Saw: strings.Join(saw, "; "), Want: fmt.Sprintf("at most %d out of service at a time", m.limit(one)),
		Look: "pvecm nodes; ha-manager status", Fix: fix,
	}, m.counted...)
}

// unready is why a node itself cannot go through with it; nil if it can.
func (m *sim) unready(p *place) *Block {
	if p.unfit == "" || (p.maintained && p.fitAfterwards) {
		return nil
	}
	b := &Block{Gate: UnknownGate, Saw: p.unfit, Want: "a node that is online and reachable",
		Look: "pvecm nodes; ssh " + p.name,
		Fix:  "bring the node online, or select the other nodes with --limit"}
	if m.s.Absent[p.name].Check == checks.Offline && !slices.Contains(m.s.Tolerated, p.name) {
		return m.nameAbsences(b, p.name)
	}
	b.Problem = m.s.Absent[p.name].Name()
	return b
}

// votes counts the votes while a set is out.
func (m *sim) votes(set []int) Votes {
	if m.single() {
		return Votes{}
	}
	ballot := m.s.Ballot
	ballot.DeviceOnline = ballot.DeviceOnline || m.arbiterBack
	ballot = ballot.Without(m.without(set)...)
	ballot.DeviceOnline = ballot.DeviceOnline && m.lostArbiter() == ""
	v := Votes{Left: ballot.Total(), Needed: ballot.Quorum()}
	if ballot.DeviceOnline && v.Left > 0 {
		v.Device = ballot.Device
	}
	return v
}

// lacksVotes is what is wrong with the votes while a set is out; nil if nothing is.
func (m *sim) lacksVotes(set []int) *Block {
	v := m.votes(set)
	if m.single() {
		return nil // a node of its own needs nobody's votes
	}
	if len(m.s.Ballot.Nodes) == 0 {
		return &Block{Gate: VotesGate, Saw: "the votes are unknown", Want: "a vote count from corosync", Look: "pvecm status"}
	}
	if v.Left >= v.Needed {
		return nil
	}
	device, look, fix := "", "pvecm status", m.s.Ballot.Without(m.without(nil)...).Remedy()
	if m.s.Ballot.Device > 0 && !m.s.Ballot.DeviceOnline {
		device, look, fix = "; the QDevice does not vote", "corosync-qdevice-tool -s",
			"bring the QDevice back: start corosync-qnetd on its host, and corosync-qdevice on all nodes"
	}
	if len(m.s.Held) > 0 {
		fix = "a node in maintenance counts as absent; end that: ha-manager crm-command node-maintenance disable " + m.s.Held[0]
	}
	arbiter := m.lostArbiter()
	if arbiter != "" {
		device, fix = "; the QDevice goes down with "+arbiter, ArbiterRemedy
	}
	b := &Block{
		Gate: VotesGate, ShortVotes: v.Needed - v.Left,
		Saw:  fmt.Sprintf("without %s, only %d of %d votes would be left, %d short%s", strings.Join(m.without(set), ", "), v.Left, m.s.Ballot.Expected(), v.Needed-v.Left, device),
		Want: fmt.Sprintf("%d votes for quorum", v.Needed), Look: look, Fix: fix,
	}
	pair := m.s.Ballot.Pair() || (len(m.s.Ballot.Nodes) == 2 && arbiter != "")
	if pair && len(m.without(set)) == 1 {
		return m.lacksPartner(b)
	}
	return b
}

// cephAtLarge is what is wrong with Ceph whichever node goes.
func (m *sim) cephAtLarge() []Block {
	c := m.s.Ceph
	switch {
	case c == nil:
		return nil
	case c.Unknown != "":
		return []Block{{
			Gate: CephGate, Problem: ceph.UnavailableProblem().Name(), Saw: "the state of Ceph is not known: " + c.Unknown,
			Want: "a response from the Ceph monitors", Look: "ceph -s", Fix: ceph.SilenceRemedy,
		}}
	}
	return c.Unhealthy
}

// underDownOSDs reports the nodes that Ceph cannot spare as a consequence of the OSDs that are down, if those stop the run too.
// To accept these OSDs would not help then.
func underDownOSDs(blocks []Block) []Block {
	isStop := func(b Block) bool { return b.Name() == CephStopProblem(b.Node).Name() }
	isOSD := func(b Block) bool { return strings.HasPrefix(b.Problem, ceph.Problem("OSD_DOWN", "osd.").Name()) }
	needed := lists.Map(lists.Filter(blocks, isStop), func(b Block) string { return b.Node })
	if len(needed) == 0 || !slices.ContainsFunc(blocks, isOSD) {
		return blocks
	}
	for i, b := range blocks {
		if isOSD(b) {
			blocks[i].Saw += "; Ceph cannot tolerate stopping " + strings.Join(slices.Sorted(slices.Values(needed)), " or ")
			blocks[i].Override = permit.Permission{}
		}
	}
	return slices.DeleteFunc(blocks, isStop)
}

// lacksCeph is what Ceph says of a set that is out: a sentence for people, and what is wrong; nil if nothing is.
func (m *sim) lacksCeph(set []int) (said string, wrong *Block) {
	c := m.s.Ceph
	if c == nil || c.Unknown != "" {
		return "", nil
	}
	var parts []string
	for _, name := range m.without(set) {
		if slices.Contains(c.Monitors, name) || len(c.OSDs[name]) > 0 {
			parts = append(parts, name)
		}
	}
	if len(parts) == 0 {
		return "no Ceph daemons", nil
	}
	if m.single() && slices.Equal(c.Monitors, parts) && len(c.OSDs) <= 1 {
		return "Ceph stops too: it has no other node", nil
	}
	names := strings.Join(parts, ", ")
	block := func(saw, want, look string) *Block {
		return &Block{Gate: CephGate, Saw: saw, Want: want, Look: look, Fix: "wait, or repair Ceph first"}
	}
	left, needed := ceph.MonitorsWithout(len(c.Monitors), c.Quorum, m.without(set))
	if left < needed {
		return "", block(fmt.Sprintf("without %s, only %d of %d monitors would be left, %d short", names, left, len(c.Monitors), needed-left), fmt.Sprintf("%d monitors", needed), "ceph quorum_status")
	}
	said = fmt.Sprintf("%d of %d monitors left", left, len(c.Monitors))
	no := "cannot query Ceph to check that these nodes can stop together"
	if len(parts) == 1 {
		no = "cannot query Ceph to check that the node can stop"
	}
	for _, a := range c.Stop {
		if !lists.ContainsAll(a.Nodes, parts) {
			continue
		}
		if a.OK {
			return said + ", may stop", nil
		}
		if a.Unanswered {
			return "", &Block{
				Gate: UnknownGate, Problem: ceph.UnavailableProblem().Name(), Saw: "no answer from " + a.Said,
				Want: "a response from Ceph", Look: "ceph -s", Fix: ceph.UnansweredRemedy,
			}
		}
		no = a.Said
	}
	look := "ceph osd ok-to-stop " + m.osdsOf(parts)
	wrong = block("Ceph cannot tolerate stopping "+names+": "+no, "ok to stop", look)
	wrong.Fix = cmp.Or(c.StopRemedy, wrong.Fix)
	return "", wrong
}

func (m *sim) osdsOf(nodes []string) string {
	var ids []string
	for _, name := range nodes {
		for _, id := range m.s.Ceph.OSDs[name] {
			ids = append(ids, fmt.Sprint(id))
		}
	}
	return strings.Join(ids, " ")
}

// headroom is the memory left on all nodes that are there, and the least of it.
func (m *sim) headroom() (all []Headroom, least Headroom) {
	all = make([]Headroom, 0, len(m.places))
	for i := range m.places {
		p := &m.places[i]
		if p.out || p.capacity == 0 {
			continue
		}
		h := Headroom{Node: p.name, Bytes: p.free}
		if len(all) == 0 || h.Bytes < least.Bytes {
			least = h
		}
		all = append(all, h)
	}
	return all, least
}

// own is what is wrong with taking the node away on which pxrun runs itself.
func (m *sim) own(at int, plans []Plan) *Block {
	p := &m.places[at]
	own := m.s.Own
	stuck := func(saw string) *Block {
		return &Block{
			Gate: OwnGate, Saw: saw + ", and would be unable to continue after the reboot: " + own.Obstacle,
			Want: "a run that can be resumed after the reboot", Look: "hostname",
			Fix: "fix the cause, run pxrun on another machine, or exclude this node with --limit",
		}
	}
	if p.name == own.Node && !own.Container && p.node.Work.Reboot != No && own.Obstacle != "" && !own.Allow {
		return stuck("pxrun itself runs on this node")
	}
	for _, g := range plans {
		switch {
		case g.ID != own.Guest || g.ID == 0:
		case m.single() && (g.Fate != Stays || g.Policy == Leave):
			b := &Block{
				Gate: OwnGate, Guest: g.Guest, Saw: "pxrun itself runs in this guest, which would stop with the only node",
				Want: "a controller that is not a guest of this node",
				Fix:  "install pxrun on " + p.name + " itself and create the site there with pxrun init, or use another machine",
			}
			if m.s.DeferStops {
				b.Advice = permit.Set("reboot", "never").
					After(b.Fix + "; from this guest, only an upgrade without the reboot is possible, with the argument ")
				b.Fix = b.Advice.String()
			}
			return b
		case g.Fate == StopsIt || g.Fate == Stays && g.Policy == Leave || g.Way == guest.Restart && !own.Container:
			return &Block{
				Gate: OwnGate, Guest: g.Guest, Saw: "pxrun itself runs in this guest, which would stop", Want: "a guest that migrates",
				Look: fmt.Sprintf("%s config %d", g.Kind.Tool(), g.ID), Fix: "let the guest migrate, or run pxrun on a node",
			}
		case g.Way == guest.Restart && own.Obstacle != "":
			b := stuck("pxrun itself runs in this container")
			b.Guest = g.Guest
			return b
		}
	}
	return nil
}
