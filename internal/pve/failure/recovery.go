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
		case !g.ByHA() && slices.Contains(p.Fenced, g.Node):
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
	if len(waiting) == 0 {
		return
	}
	s := p.newScheduler()
	for _, sid := range slices.Sorted(maps.Keys(waiting)) { // the HA manager's order
		p.stopped[waiting[sid].ID] = s.recoverGuest(waiting[sid])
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
	resource, _ := s.ha.Resource(g.SID())
	for attempt, node := range targets {
		if attempt > resource.MaxRelocate {
			break
		}
		if why := failover.Obstacle(*g, node); why != "" {
			return affected(g, LocalPart, why)
		}
		if s.reserveMemory(g, node) {
			s.assigned[g.SID()] = node
			return Guest{ID: g.ID, SID: g.SID(), Name: g.Name, Target: node}
		}
	}
	return affected(g, NoMemory, "not enough free memory on "+targets[0])
}

// reserveMemory counts a VM in full. A container's memory is only a limit, so its present use counts.
func (s *scheduler) reserveMemory(g *guest.Guest, node string) bool {
	need := g.Memory
	if g.Kind == guest.CT {
		need = cmp.Or(int64(s.ha.GuestUsage[g.ID].Used.Memory), need)
	}
	n := s.Site.Nodes[node]
	known := n != nil && n.Memory > 0
	if known && s.taken[node]+need > n.Available {
		return false
	}
	s.taken[node] += need
	return true
}
