package failure

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// recoverGuests decides about each guest that stops, as if all servers were available.
func (p *prediction) recoverGuests() {
	waiting := map[string]*guest.Guest{}
	for _, g := range p.running {
		switch {
		case !p.stops(g):
		case slices.Contains(p.loss.Guests, g.ID):
			p.stopped[g.ID] = affected(g, Failed, "the failed server")
		case !p.Quorum && slices.Contains(p.Fenced, g.Node):
			p.stopped[g.ID] = affected(g, NoQuorum, "no quorum")
		case g.Managed.State != "started":
			p.stopped[g.ID] = affected(g, NoHA, "not managed by HA")
		case !p.Quorum:
			p.stopped[g.ID] = affected(g, NoQuorum, "no quorum")
		case p.ha.Manager != nil && p.ha.Manager.Disarmed != "":
			p.stopped[g.ID] = affected(g, Disarmed, "HA is disarmed")
		default:
			waiting[g.SID()] = g
		}
	}
	if len(waiting) > 0 {
		sids := slices.Sorted(maps.Keys(waiting)) // the HA manager's order within a round
		p.recoverInEachOrder(lists.Map(sids, func(sid string) *guest.Guest { return waiting[sid] }))
	}
}

// recoverInEachOrder covers the timing of a loss of several nodes: HA recovers a node's guests when that node's lock expires.
func (p *prediction) recoverInEachOrder(waiting []*guest.Guest) {
	var nodes, untried []string
	for _, g := range waiting {
		nodes = lists.AppendNew(nodes, g.Node)
	}
	fates := map[int][]Guest{}
	for _, rounds := range fencingOrders(len(nodes)) {
		byRound := func(a, b *guest.Guest) int {
			return rounds[slices.Index(nodes, a.Node)] - rounds[slices.Index(nodes, b.Node)]
		}
		s := p.newScheduler()
		for _, g := range slices.SortedStableFunc(slices.Values(waiting), byRound) {
			fates[g.ID] = append(fates[g.ID], s.recoverGuest(g))
		}
		if len(nodes) > mostOrderedNodes {
			untried = s.online
		}
	}
	for id, all := range fates {
		p.stopped[id] = mergeFates(all, untried)
	}
}

// scheduler is the HA manager's view of the nodes that can take guests. Its lists have the order of online.
type scheduler struct {
	*prediction
	online []string
	guests []int
	usage  []ha.Usage
	// taken is the memory of the guests that have restarted on each node.
	taken map[string]int64
	// assigned has the node of each recovered guest, whether or not it starts there.
	assigned map[string]string
}

func (p *prediction) newScheduler() *scheduler {
	s := &scheduler{prediction: p, taken: map[string]int64{}, assigned: map[string]string{}}
	manager := cmp.Or(p.ha.Manager, &ha.Manager{})
	s.online = lists.Filter(p.quorate, func(node string) bool {
		return manager.Nodes[node] != "maintenance" && !slices.Contains(manager.Maintenance, node)
	})
	s.guests = make([]int, len(s.online))
	s.usage = lists.Map(s.online, func(node string) ha.Usage { return ha.Usage{Max: p.ha.NodeUsage[node].Max} })
	master := cmp.Or(p.Site.Nodes[manager.Master], &guest.Node{})
	countsAll := ha.CountsAllGuests.In(map[string]string{ha.Package: master.HAManager})
	for _, g := range p.running {
		if countsAll || g.ByHA() {
			s.addLoad(g, g.Node)
		}
	}
	if p.Site.Scheduler == "dynamic" {
		s.usage = lists.Map(s.online, func(node string) ha.Usage { return p.ha.NodeUsage[node] })
	}
	return s
}

func (s *scheduler) limits(g *guest.Guest) ha.Load {
	return ha.Load{CPUs: cmp.Or(s.ha.GuestUsage[g.ID].Max.CPUs, float64(g.Cores)), Memory: float64(g.Memory)}
}

func (s *scheduler) addLoad(g *guest.Guest, node string) {
	if i, online := slices.BinarySearch(s.online, node); online {
		load := s.limits(g)
		s.guests[i]++
		s.usage[i].Used.CPUs += load.CPUs
		s.usage[i].Used.Memory += load.Memory
	}
}

func (s *scheduler) nodeOf(sid string) string {
	if g := s.managed[sid]; g != nil && !s.stops(g) {
		return g.Node
	}
	return s.assigned[sid]
}

// targets returns the nodes that the rules allow, in the order of the scheduler's preference.
func (s *scheduler) targets(g *guest.Guest) (nodes []string, why string) {
	if len(s.online) == 0 {
		return nil, "all remaining nodes are in maintenance"
	}
	nodes, why = s.recovery.TargetsAmong(g.SID(), s.online, s.nodeOf)
	for _, partner := range s.recovery.Partners(g.SID()) {
		if node := s.nodeOf(partner); slices.Contains(nodes, node) {
			return []string{node}, ""
		}
	}
	scores := lists.Map(s.guests, func(count int) float64 { return -float64(count) })
	if s.Site.Scheduler == "static" || s.Site.Scheduler == "dynamic" {
		scores = ha.Scores(s.usage, s.limits(g))
	}
	score := func(node string) float64 {
		i, _ := slices.BinarySearch(s.online, node)
		return scores[i]
	}
	slices.SortStableFunc(nodes, func(a, b string) int { return cmp.Compare(score(b), score(a)) })
	return nodes, why
}

// recoverGuest follows the HA manager, which checks neither disks nor memory. After a failed start it tries
// max_relocate further nodes, but a guest cannot migrate away from a node that lacks its disks.
func (s *scheduler) recoverGuest(g *guest.Guest) Guest {
	targets, why := s.targets(g)
	if len(targets) == 0 {
		return affected(g, NoTarget, why)
	}
	s.assigned[g.SID()] = targets[0]
	s.addLoad(g, targets[0])
	failover := guest.Failover{Storages: s.Site.Storages, Jobs: g.Jobs, Mappings: s.Site.Mappings}
	disksOnly := guest.Guest{ID: g.ID, Node: g.Node, Volumes: g.Volumes}
	var failed Guest
	for attempt, node := range targets {
		if attempt > s.relocations[g.SID()] {
			break
		}
		n := cmp.Or(s.Site.Nodes[node], &guest.Node{})
		switch why := failover.Obstacle(*g, node); {
		case why != "" && failover.Obstacle(disksOnly, node) != "":
			return affected(g, LocalPart, why)
		case why != "":
			failed = affected(g, LocalPart, why)
		case g.Kind == guest.VM && n.Memory > 0 && g.Memory > n.Memory+n.Swap:
			failed = affected(g, NoMemory, "larger than the memory of "+node)
		default:
			return s.startGuest(g, node, n)
		}
	}
	return failed
}

// startGuest counts a VM's memory in full. A container's memory is only a limit, so its present use counts.
// The kernel overcommits: a guest that does not fit still starts.
func (s *scheduler) startGuest(g *guest.Guest, node string, n *guest.Node) Guest {
	started := affected(g, "", "")
	started.Target = node
	s.assigned[started.SID] = node
	need := g.Memory
	if g.Kind == guest.CT {
		need = cmp.Or(int64(s.ha.GuestUsage[g.ID].Used.Memory), need)
	}
	s.taken[node] += need
	switch {
	case n.Memory > 0 && s.taken[node] > n.Available:
		started.Cause = NoMemory
		started.Why = node + " lacks the free memory, and may kill guests"
	case len(g.Jobs) > 0:
		started.Why = "from the last replica"
	}
	return started
}
