package rolling

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// A container is down while its local disks are copied, which can take hours. Under the policy Auto, it stays on its node
// instead, and is shut down there, if that at least halves its downtime. chooseStays decides that from the whole run, because
// a container may migrate several times. Each drain then follows the decision.

// stayFactor is how many times longer a container's migrations must take than its shutdown. A migration is preferred below
// that, because a container that stays is also down for as long as its node fails to come back.
const stayFactor = 2

// stayRounds bounds how often chooseStays looks again: containers that stay can change the order, and so the others' migrations.
const stayRounds = 3

// chooseStays decides about the containers that s.Stays lacks. It returns the situation with all decisions, and its simulation.
func chooseStays(s Situation, simulate func(Situation) Proof) (Situation, Proof) {
	p := simulate(s)
	if s.Stays == nil {
		return s, p
	}
	s.Stays = maps.Clone(s.Stays)
	for range stayRounds {
		chosen := s.slowContainers(p)
		for len(chosen) > 0 {
			tried := s.withStays(chosen)
			next := simulate(tried)
			if !next.addsProblemsTo(p) {
				s, p = tried, next
				break
			}
			kept := withoutSuspects(chosen, next, p)
			for _, g := range chosen {
				if !slices.ContainsFunc(kept, func(k slowContainer) bool { return k.id == g.id }) {
					s.Stays[g.id] = false
				}
			}
			chosen = kept
		}
		if len(chosen) == 0 {
			break
		}
	}
	for g := range p.guestPlans {
		if s.isUndecided(g) {
			s.Stays[g.ID] = false
		}
	}
	return s, p
}

// slowContainer is a container that should stay on a node. restart is its downtime in seconds if it migrates.
type slowContainer struct {
	id      int
	node    string
	restart float64
}

func (s Situation) withStays(chosen []slowContainer) Situation {
	s.Stays = maps.Clone(s.Stays)
	for _, g := range chosen {
		s.Stays[g.id] = true
	}
	return s
}

// withoutSuspects drops containers whose stays may have caused the new problems of a simulation: those on the nodes of the
// problems, or else the half that gains the least. chosen has the slowest first.
func withoutSuspects(chosen []slowContainer, now, before Proof) []slowContainer {
	known := lists.Map(before.Blocks, Block.Name)
	elsewhere := lists.Filter(chosen, func(g slowContainer) bool {
		return !slices.ContainsFunc(now.Blocks, func(b Block) bool { return b.Node == g.node && !slices.Contains(known, b.Name()) })
	})
	if len(elsewhere) < len(chosen) {
		return elsewhere
	}
	return chosen[:len(chosen)/2]
}

// isUndecided reports whether a plan is that of a container which Auto would migrate, and about which nothing is decided.
func (s *Situation) isUndecided(g Plan) bool {
	_, decided := s.Stays[g.ID]
	return !decided && g.Kind == guest.CT && g.Policy == Auto && !g.ByHA
}

// slowContainers are the undecided containers that should stay, the slowest first.
func (s Situation) slowContainers(p Proof) (chosen []slowContainer) {
	var m *sim // most runs need none
	total := p.downtimeByGuest()
	for _, step := range p.Steps() {
		candidates := lists.Filter(step.Guests, func(g Plan) bool {
			return s.isUndecided(g) && !g.Again && (g.Fate != Moves || total[g.ID] >= stayFactor*shortestShutdown)
		})
		if len(candidates) == 0 {
			continue
		}
		if m == nil {
			m = newSim(&s)
		}
		chosen = append(chosen, moveTrial{sim: m, proof: p}.slowContainersOf(step, candidates, total)...)
	}
	slices.SortStableFunc(chosen, func(a, b slowContainer) int { return cmp.Compare(b.restart, a.restart) })
	return chosen
}

// slowContainersOf chooses among the candidates of one node. The slowest are chosen first, because a further startup order or delay
// lengthens the shutdown of all, and because only one guest of a gate can stay.
func (t moveTrial) slowContainersOf(step Step, candidates []Plan, total map[int]float64) (chosen []slowContainer) {
	m := t.sim
	m.adopt(m.at[step.Node])
	candidates = lists.Filter(candidates, func(g Plan) bool { return m.mayStay(m.resident(g.ID)) })
	restart := map[int]float64{}
	for _, g := range candidates {
		if restart[g.ID] = total[g.ID]; g.Fate != Moves {
			restart[g.ID] = m.downtimeIfMoved(m.resident(g.ID))
		}
	}
	slices.SortStableFunc(candidates, func(a, b Plan) int { return cmp.Compare(restart[b.ID], restart[a.ID]) })
	step.Guests = slices.Clone(step.Guests)
	for _, g := range candidates {
		k := slices.IndexFunc(step.Guests, func(other Plan) bool { return other.ID == g.ID })
		isSlow := restart[g.ID] >= stayFactor*m.downtimeIfStopped(step, k)
		if isSlow && !m.peerStopsWith(g, step.Guests) && t.toleratesStop(g.ID) {
			step.Guests[k].Fate = StopsIt
			chosen = append(chosen, slowContainer{g.ID, step.Node, restart[g.ID]})
		}
	}
	return chosen
}

// downtimeIfMoved is the estimate for a container that the simulation has not migrated, for example for lack of time or disk space.
// It is 0 if no node could run the container.
func (m *sim) downtimeIfMoved(r *resident) float64 {
	for to := range m.places {
		if to == r.at || m.places[to].unfit != "" {
			continue
		}
		if move := m.findObstacles(r, to, Auto.Options()); move.Can() {
			oneWay := move.Downtime(m.s.Speeds.each()).Seconds()
			if m.s.Return == ReturnMoved {
				return 2 * oneWay
			}
			return oneWay
		}
	}
	return 0
}

// mayStay reports whether Auto may shut down a container that could migrate. Manual work takes an unknown time.
func (m *sim) mayStay(r *resident) bool {
	node := m.places[r.at].node
	_, staysDown := m.s.Unstartable[r.ID]
	return r.Kind == guest.CT && m.autoMayStop(r) && node != nil && !node.Work.Manual && !staysDown
}

// peerStopsWith reports whether another guest of the container's gate is down while their node is.
func (m *sim) peerStopsWith(g Plan, others []Plan) bool {
	r := m.resident(g.ID)
	return m.s.Apart.Selects(&r.Guest) && slices.ContainsFunc(others, func(o Plan) bool {
		waitsForReboot := o.Fate == Stays && (o.Policy == Leave || o.Deferred)
		stops := o.Fate == StopsIt || waitsForReboot || slices.ContainsFunc(o.Blocks, Block.onlyStays)
		return stops && o.From == g.From && m.s.Apart.ArePeers(&r.Guest, &m.resident(o.ID).Guest)
	})
}

// stopStaying shuts down the containers that are to stay. It follows the placement of the other guests, because a container
// migrates after all if one of its peers turns out to stop.
func (m *sim) stopStaying(all []leaving) {
	for k := range all {
		l := &all[k]
		if !l.stays {
			continue
		}
		if l.moves = m.s.Apart.Selects(&m.guests[l.i].Guest) && m.peerStopsWith(l.plan, plans(all)); !l.moves {
			m.stop(l, "a shutdown takes at most half as long as copying its disks")
			l.plan.SlowToMigrate = true
		}
	}
	m.byUs(all, func(l *leaving) bool { return l.stays })
}
