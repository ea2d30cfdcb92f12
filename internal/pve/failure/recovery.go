package failure

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// recoverGuests decides about each guest that stops, as if all servers were available.
func (p *prediction) recoverGuests() {
	var waiting []*guest.Guest
	for _, g := range p.running {
		switch state := g.Managed.Service.State; {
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
		case state == "freeze", state == "error":
			p.stopped[g.ID] = affected(g, Disarmed, "HA does not recover a resource in the state "+state)
		case !slices.ContainsFunc(p.quorate, func(node string) bool { return p.runs(ha.UnitCRM, node) }):
			p.stopped[g.ID] = affected(g, Disarmed, ha.UnitCRM+" works on no remaining node")
		default:
			waiting = append(waiting, g)
		}
	}
	if len(waiting) > 0 {
		p.recoverInEachOrder(waiting)
	}
}

// runs is false only for an HA service that is known not to work. It takes no lock without the watchdog.
func (m *model) runs(unit, node string) bool {
	return !slices.ContainsFunc([]string{unit, "watchdog-mux"}, func(name string) bool {
		state, known := m.Units[node][name]
		return known && !state.Running()
	})
}

// recoverInEachOrder covers the timing of a loss of several nodes: HA recovers a node's guests when that node's lock expires.
func (p *prediction) recoverInEachOrder(waiting []*guest.Guest) {
	manager := cmp.Or(p.ha.Manager, &ha.Manager{})
	online := lists.Filter(p.quorate, func(node string) bool {
		return manager.Nodes[node] != "maintenance" && !slices.Contains(manager.Maintenance, node)
	})
	var nodes, sids []string
	place := map[string]int{}
	for _, g := range p.Site.Guests { // HA also recovers stopped resources, which changes its later choices
		if p.interrupts(g.Node) && (g.Managed.State == "started" || g.Managed.State == "stopped") {
			nodes = lists.AppendNew(nodes, g.Node)
			sids = append(sids, g.SID())
			place[g.SID()] = slices.Index(nodes, g.Node)
		}
	}
	starts := map[int]Guest{}
	fates := map[int][]Guest{}
	untried := map[int][]string{}
	for _, rounds := range fencingOrders(len(nodes)) {
		slices.SortFunc(sids, func(a, b string) int { return cmp.Or(rounds[place[a]]-rounds[place[b]], cmp.Compare(a, b)) })
		recovered := p.failover.Recover(sids, online)
		taken := map[string]int64{}
		for _, g := range waiting {
			r := recovered[g.SID()]
			if _, judged := starts[g.ID]; !judged && r.Target != "" {
				starts[g.ID] = p.judgeChoices(g, r.Choices)
			}
			fates[g.ID] = append(fates[g.ID], p.fateOf(g, r, starts[g.ID], taken))
			if len(nodes) > mostOrderedNodes {
				untried[g.ID] = r.Choices
			}
		}
	}
	for id, all := range fates {
		p.stopped[id] = mergeFates(all, untried[id])
	}
}

// judgeChoices returns a guest with a cause if it cannot start on one of the nodes. HA checks neither disks nor hardware.
func (p *prediction) judgeChoices(g *guest.Guest, choices []string) Guest {
	judged := lists.Map(choices, func(node string) Guest { return p.judgeStart(g, node) })
	failed := lists.Filter(judged, func(start Guest) bool { return start.Cause != "" })
	switch len(failed) {
	case 0:
		return judged[0]
	case len(judged):
		return failed[0]
	}
	return affected(g, Choice, "HA may choose a node where it cannot start: "+failed[0].Why)
}

func (p *prediction) judgeStart(g *guest.Guest, node string) Guest {
	if inactive := p.neededAmong(p.inactive[node], g); inactive != "" {
		return affected(g, LocalPart, inactive+" is not active on "+node)
	}
	why, certain := p.index.StartObstacle(*g, node)
	n := cmp.Or(p.Site.Nodes[node], &guest.Node{})
	replica, replicated := p.replicaOn(g, node)
	bridge, lacksBridge := lists.Find(g.Bridges, func(name string) bool { return !slices.Contains(p.Interfaces[node], name) })
	switch {
	case certain:
		return affected(g, LocalPart, why)
	case replicated && replica.Lacks != "":
		return affected(g, LocalPart, node+" has no replica of "+replica.Lacks)
	case !p.runs(ha.UnitLRM, node):
		return affected(g, Disarmed, ha.UnitLRM+" does not work on "+node)
	case g.Kind == guest.VM && n.Memory > 0 && g.Memory > n.Memory+n.Swap:
		return affected(g, NoMemory, "larger than the memory of "+node)
	case why != "":
		p.addDoubt(OfGuests, g.SID()+": "+why)
	case replicated && replica.State != guest.Current:
		p.addDoubt(OfGuests, fmt.Sprintf("%s: its replica on %s is %s", g.SID(), node, replica.State))
	case g.Kind == guest.VM && n.CPUs > 0 && g.Cores > n.CPUs: // only in a plan, which may yet change the VM
		p.addDoubt(OfGuests, g.SID()+" has more vCPUs than "+node+" has CPUs")
	case lacksBridge && len(p.Interfaces[node]) > 0:
		p.addDoubt(OfGuests, "HA may choose "+node+", which has no bridge "+bridge+" yet")
	case n.Memory == 0:
		p.addDoubt(OfGuests, node+" could not be read")
	}
	return affected(g, "", "")
}

func (p *prediction) replicaOn(g *guest.Guest, node string) (replica guest.Replica, replicated bool) {
	_, replicated = g.JobTo(node)
	return guest.JudgeReplica(*g, node, p.Site.Storages, p.Replicas), replicated && p.Replicas != nil
}

// fateOf adds a guest's memory to what the earlier guests have taken of its target. A VM's memory counts in full. A
// container's memory is only a limit, so its present use counts. The kernel overcommits: a guest that does not fit still starts.
func (p *prediction) fateOf(g *guest.Guest, r rolling.Recovery, start Guest, taken map[string]int64) Guest {
	switch {
	case r.Unknown:
		p.addDoubt(OfGuests, g.SID()+": "+r.Why)
		start = affected(g, "", "")
		start.PossibleTargets = p.quorate
		return start
	case r.Target == "":
		return affected(g, NoTarget, r.Why)
	case start.Cause != "":
		return start
	}
	start.Target = r.Target
	replica, _ := p.replicaOn(g, r.Target)
	start.ReplicaAge = replica.Age
	need := g.Memory
	if g.Kind == guest.CT {
		need = cmp.Or(int64(p.ha.GuestUsage[g.ID].Used.Memory), need)
	}
	taken[r.Target] += need
	switch n := p.Site.Nodes[r.Target]; {
	case n != nil && n.Memory > 0 && taken[r.Target] > n.Available:
		start.Cause = NoMemory
		start.Why = r.Target + " lacks the free memory, and may kill guests"
	case len(g.Jobs) > 0:
		start.Why = "from the last replica"
	}
	return start
}
