package gates

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// conf is the newest corosync.conf that a node has; nil outside of a cluster.
func (f Facts) conf() *pve.CorosyncConf {
	var newest *pve.CorosyncConf
	for _, s := range f.States {
		for _, c := range []*pve.CorosyncConf{s.Conf, s.LocalConf} {
			if c != nil && (newest == nil || c.Version > newest.Version) {
				newest = c
			}
		}
	}
	return newest
}

// clustered reports whether there are other nodes to mind. A node that could not be read may have some.
func (f Facts) clustered() bool {
	if c := f.conf(); c != nil {
		return len(c.Nodes) > 1
	}
	return len(f.States) > 1
}

// own is the node's name in the cluster.
func (f Facts) own() string { return f.nameIn(f.Node) }

// stateOf has only the Host for a host that was not read.
func (f Facts) stateOf(host string) pve.NodeState {
	s := lists.First(f.States, func(s pve.NodeState) bool { return s.Host == host })
	s.Host = host
	return s
}

func (f Facts) ownState() pve.NodeState { return f.stateOf(f.Node) }

func (f Facts) nameIn(host string) string { return f.stateOf(host).Name() }

func (f Facts) namesIn(hosts []string) []string { return lists.Map(hosts, f.nameIn) }

// witnesses are the nodes that stay and whose word on the cluster counts: neither the node itself, nor one that is under way,
// nor one that is known to be down.
func (f Facts) witnesses(o Options) []pve.NodeState {
	down := f.down(o)
	return slices.DeleteFunc(slices.Clone(f.States), func(s pve.NodeState) bool {
		return s.Host == f.Node || slices.Contains(o.Away, s.Host) || slices.Contains(down, s.Name())
	})
}

// answering are the witnesses that could be read.
func (f Facts) answering(o Options) []pve.NodeState {
	return lists.Filter(f.witnesses(o), func(s pve.NodeState) bool { return s.Err == nil })
}

// down are the other nodes that a quorate node sees offline.
func (f Facts) down(o Options) []string {
	conf := f.conf()
	if conf == nil {
		return nil
	}
	others := lists.Without(conf.Names(), f.own())
	if f.besideSpare() {
		return others
	}
	observers := lists.Filter(f.States, func(s pve.NodeState) bool { return s.Host != f.Node && !slices.Contains(o.Away, s.Host) })
	return lists.Filter(others, func(name string) bool { return pve.IsOffline(name, observers) })
}

// disagreement says what keeps the nodes that stay from agreeing on a quorate cluster; "" if they do.
func (f Facts) disagreement(staying []pve.NodeState) string {
	var first *pve.NodeState
	for i, s := range staying {
		switch {
		case s.Err != nil:
			return s.Host + " is unreachable: " + s.Err.Error()
		case s.Quorum == nil && s.Unread["quorum"] != "":
			return "corosync on " + s.Host + ": " + s.Unread["quorum"]
		case s.Quorum == nil:
			return "corosync is not responding on " + s.Host
		case !s.IsQuorate():
			return s.Host + " is not quorate"
		case first == nil:
			first = &staying[i]
		case s.Quorum.Total != first.Quorum.Total || s.Quorum.Expected != first.Quorum.Expected || !slices.Equal(ids(s), ids(*first)):
			return fmt.Sprintf("%s counts %d of %d votes from %d nodes, but %s counts %d of %d from %d", first.Host, first.Quorum.Total, first.Quorum.Expected, len(first.Quorum.Members),
				s.Host, s.Quorum.Total, s.Quorum.Expected, len(s.Quorum.Members))
		}
	}
	if first == nil {
		return "none of the remaining nodes responds"
	}
	return ""
}

func ids(s pve.NodeState) []int {
	return lists.SortedSet(lists.Map(s.Quorum.Members, func(m pve.QuorumMember) int { return m.ID }))
}

const quorumLook = "corosync-quorumtool -s, on every node"

// quorum counts the votes that are left when the node, and those that are under way, are gone. The QDevice counts only when it is
// alive and votes on every node that stays (reference §7.5).
func (f Facts) quorum(o Options) (Verdict, *module.Votes) {
	const want = "quorum without this node, confirmed by all remaining nodes"
	if f.besideSpare() {
		return f.quorumAlone(o), nil
	}
	staying := f.witnesses(o)
	if why := f.disagreement(staying); why != "" {
		return closed(Quorum, why, want, quorumLook, "first make sure that all nodes report the same cluster members"), nil
	}
	conf, q := f.conf(), staying[0].Quorum
	gone := map[int]bool{}
	for _, n := range conf.Nodes {
		gone[n.ID] = n.Name == f.own() || slices.Contains(f.namesIn(o.Away), n.Name)
	}
	left, mute := 0, ""
	for _, m := range q.Members {
		if !gone[m.ID] {
			left += m.Votes
		}
	}
	device := 0
	if q.Device != nil && o.Outage.Arbiter != "" {
		mute = "its vote depends on " + o.Outage.Arbiter + ", which would go down"
	} else if q.Device != nil {
		if mute = f.mute(staying, gone); mute == "" {
			device = q.Device.Votes
		}
	}
	needed := q.Quorum
	if !slices.Contains(q.Flags, "2Node") {
		// Somebody may have lowered the expected votes; what counts is the cluster as it is configured.
		needed = max(needed, pve.Quorum(pve.BallotOf(conf, func(string) bool { return true }, true).Expected()))
	}
	votes := VotesOf(q)
	votes.Needed = needed
	saw := fmt.Sprintf("%d of %d votes remain without %s, and %d are needed", left+device, q.Expected, strings.Join(append([]string{f.Node}, o.Away...), ", "), needed)
	if mute != "" {
		saw += "; the QDevice is not counted: " + mute
	}
	if left+device >= needed {
		return open(Quorum, saw, want), votes
	}
	v := closed(Quorum, saw, want, quorumLook, pve.BallotOf(conf, staying[0].Members.Online, mute == "").Remedy())
	v.Lasting = mute == "" && len(f.down(o)) == 0
	if o.Outage.Arbiter != "" {
		v.Fix = rolling.ArbiterRemedy
		v.Lasting = len(f.down(o)) == 0
	}
	noDevice := conf.Device == nil || o.Outage.Arbiter != ""
	if o.QuorumLoss && len(conf.Nodes) == 2 && noDevice && len(q.Members) == 2 && len(o.Away) == 0 {
		why := f.HA.Armed()
		if why == "" {
			return overridden(v, "allow_quorum_loss = true"), votes
		}
		v.Saw, v.Look, v.Fix = v.Saw+"; "+why+", so the other node could fence itself", "ha-manager status", ha.Disarm
	}
	return v, votes
}

// lostToItsPeer reports whether the node is one of two, and the other is alone and without quorum. Only mending the node
// brings that back.
func (f Facts) lostToItsPeer() bool {
	peers := f.witnesses(Options{})
	if len(f.conf().Nodes) != 2 || len(peers) != 1 {
		return false
	}
	q := peers[0].Quorum
	return q != nil && !q.Quorate && len(q.Members) == 1 && len(pve.WithQuorum(f.States)) == 0
}

// VotesOf are the votes as a node counts them.
func VotesOf(q *pve.QuorumStatus) *module.Votes {
	votes := &module.Votes{Present: q.Total, Needed: q.Quorum, Expected: q.Expected}
	if q.Device != nil {
		votes.Device = q.Device.Votes
	}
	return votes
}

// VotesNow are the votes as the first node with quorum counts them; nil if there is none.
func (f Facts) VotesNow() *module.Votes {
	for _, s := range f.States {
		if s.Quorum != nil && s.Quorum.Quorate {
			return VotesOf(s.Quorum)
		}
	}
	return nil
}

// mute says why the QDevice's vote does not count; "" if it is cast with every node that stays.
func (f Facts) mute(staying []pve.NodeState, gone map[int]bool) string {
	for _, s := range staying {
		for _, m := range s.Quorum.Members {
			if !gone[m.ID] && !m.Casting() {
				return fmt.Sprintf("%s shows %s for %s", s.Host, strings.Join(m.QDevice, ","), m.Name)
			}
		}
		if !s.HasDeviceVote() {
			return s.Host + " shows no QDevice vote"
		}
	}
	return ""
}

func unread(s *ha.State, name string) string {
	if why := s.Unread[name]; why != "" {
		return "the HA manager's " + name + " cannot be read: " + why
	}
	return ""
}

// managerAge is the age from which the HA master counts as dead: it writes every ten seconds.
const managerAge = time.Minute

// clockOf is the time against which the status of a daemon on a node is judged: by the clock of another node, which is wrong, a dead
// daemon could look alive. For a node that tells no time, it is the latest time of the others.
func (f Facts) clockOf(node string) time.Time {
	now := f.stateOf(f.hostOf(node)).Time
	if now.IsZero() {
		now = f.HA.Now
		for _, s := range f.States {
			if s.Time.After(now) {
				now = s.Time
			}
		}
	}
	return now.Truncate(time.Second)
}

// ha looks whether the HA manager is at work on something else.
func (f Facts) ha(o Options) Verdict {
	const want, look = "the HA manager idle: no node being fenced, no guest in the state \"error\" or \"recovery\", no guest waiting to start", "ha-manager status"
	if f.HA == nil {
		return closed(HA, "no quorate node reported the HA state", want, look, "")
	}
	var bad faults
	for _, name := range []string{"manager", "resources"} {
		if why := unread(f.HA, name); why != "" {
			bad.add(checks.Problem{}, why)
		}
	}
	if f.HA.Manager != nil {
		bad = slices.Concat(bad, f.managerFaults(o), f.deadAgents(o), f.unstarted(o))
	} else if len(f.HA.Resources) > 0 {
		bad.add(pve.HAProblem("master"), "no HA master has written a status yet")
	}
	return bad.verdict(HA, "the HA manager is idle", want, look, "fix the HA problem first")
}

// managerFaults are those that the status of the HA master shows.
func (f Facts) managerFaults(o Options) (bad faults) {
	m := f.HA.Manager
	now := f.clockOf(m.Master)
	if why := ha.Silence(m.Time, now, managerAge); len(f.HA.Resources) > 0 && why != "" {
		answers := !f.stateOf(f.hostOf(m.Master)).Time.IsZero() // otherwise another node is about to take over
		present := answers && !slices.Contains(f.namesIn(o.Away), m.Master)
		awaitsLock := now.After(m.Time) && now.Sub(m.Time) < health.Takeover // as after a reset, which the node's own lock outlasts
		bad.add(pve.HAProblem("master"), "the HA master "+m.Master+" "+why).standing = present && !awaitsLock
	}
	if m.Disarmed != "" {
		bad.add(pve.HAProblem("disarmed"), "HA is disarmed ("+m.Disarmed+")").standing = true
	}
	for _, name := range slices.Sorted(maps.Keys(m.Nodes)) {
		if m.Nodes[name] == "fence" {
			bad.add(pve.MembershipProblem(f.hostOf(name)), name+" is being fenced")
		}
	}
	for _, sid := range slices.Sorted(maps.Keys(m.Services)) {
		s := m.Services[sid]
		if !s.Troubled() {
			continue
		}
		p := pve.HAProblem(sid)
		p.Repairable = s.State == "error" // it may be unable to start until the update is gone
		p.Causes = ifOffline(f.Absent(o.Away)[s.Node])
		bad.add(p, fmt.Sprintf("%s is in state %s on %s", sid, s.State, s.Node)).standing = s.State != "fence"
	}
	return bad
}

// deadAgents are the HA agents that have services on nodes that stay and do not write: their nodes are about to be fenced.
func (f Facts) deadAgents(o Options) (out faults) {
	busy := map[string]bool{}
	for _, s := range f.HA.Manager.Services {
		busy[s.Node] = true
	}
	for _, s := range f.witnesses(o) {
		lrm, known := f.HA.LRMs[s.Name()]
		if name := s.Name(); known && busy[name] && s.Err == nil {
			if why := ha.Silence(lrm.Time, f.clockOf(name), managerAge); why != "" {
				out.add(pve.LRMProblem(s.Host), "the HA agent of "+name+" "+why).standing = true
			}
		}
	}
	return out
}
