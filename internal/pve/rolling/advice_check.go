package rolling

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// adviceTries bounds the simulations that look for migrations which work together.
const adviceTries = 6

// choosePolicies puts the policy with the least downtime first in each guest's block. The remedy of a plan and
// "pxrun init" both take that first policy.
func (p *Proof) choosePolicies(s Situation) {
	if p.Holds() || s.Policies.Permanent {
		return
	}
	moves := map[int]Policy{}
	s.ejected = map[int]bool{}
	for _, b := range p.Blocks {
		if b.offeredMove() != "" {
			moves[b.id] = b.offeredMove()
		}
		if b.drive != "" {
			s.ejected[b.id] = true
		}
	}
	if len(moves) == 0 {
		return
	}
	s.Overcommit = s.Overcommit || p.lacksMemory() // as those blocks advise
	t := tryMoves(s, moves, p.blockedGuests())
	slow := t.slowRestarts(1)
	for i := range p.Blocks {
		b := &p.Blocks[i]
		if b.offeredMove() == "" {
			continue
		}
		if cause, fails := t.failed[b.id]; fails {
			b.Code, b.temporary = cause.Code, cause.temporary
			b.Saw, b.Want = cause.Saw, cause.Want
			b.Look, b.Fix = cause.Look, cause.Fix
			b.Override = b.stay
		} else if times, isSlow := slow[b.id]; isSlow {
			b.Saw, b.Want = times.String(), "permission to stop the container"
			b.Override = permit.Join(", or ", b.stay, policyFor([]int{b.id}, RestartContainer, t.sim.named))
		}
		if failure, fails := s.Unstartable[b.id]; fails && b.offeredMove() != MigrateWithDisks {
			b.withholdStop(failure)
		}
	}
}

// moveTrial is a simulated run in which further guests may migrate.
type moveTrial struct {
	// sim holds the situation with the migrations that work, before the run.
	sim   *sim
	proof Proof
	// failed has the deciding obstacle of each guest whose migration does not work.
	failed map[int]Block
}

// tryMoves withdraws migrations until the rest works, and blocks no guest that was not blocked before.
// It deletes the withdrawn migrations from moves.
func tryMoves(s Situation, moves map[int]Policy, before map[int]Plan) moveTrial {
	t := moveTrial{failed: map[int]Block{}}
	for try := 0; try < adviceTries && len(moves) > 0; try++ {
		tried := s.withGuestPolicies(moves)
		proof := bestPlaced(tried)
		failed := proof.failedMoves(moves, before)
		if len(failed) == 0 {
			t.sim, t.proof = newSim(&tried), proof
			return t
		}
		for id, cause := range failed {
			t.failed[id] = cause
			delete(moves, id)
		}
	}
	for id := range moves {
		t.failed[id] = displacing("other guests")
	}
	return t
}

// failedMoves are the guests that find no target or, if all find one, the largest guests that displace others.
func (p Proof) failedMoves(moves map[int]Policy, before map[int]Plan) map[int]Block {
	failed := map[int]Block{}
	var displaced []Plan
	blocked := p.blockedGuests()
	for _, id := range slices.Sorted(maps.Keys(blocked)) {
		g := blocked[id]
		if _, was := before[id]; !was && moves[id] == "" {
			displaced = append(displaced, g)
		} else if moves[id] != "" && g.Blocks[0].weight() != needsFix {
			failed[id] = g.Blocks[0]
		}
	}
	if len(failed) > 0 || len(displaced) == 0 {
		return failed
	}
	movers := lists.Filter(slices.Collect(p.guestPlans), func(g Plan) bool { return moves[g.ID] != "" })
	slices.SortFunc(movers, func(a, b Plan) int { return cmp.Or(cmp.Compare(b.MemoryBytes, a.MemoryBytes), b.ID-a.ID) })
	var freed int64
	for _, g := range displaced {
		neighbours := lists.Filter(movers, func(mover Plan) bool { return mover.From == g.From })
		freed -= max(g.Blocks[0].ShortBytes, 1)
		for _, mover := range slices.Concat(neighbours, movers) {
			if _, withdrawn := failed[mover.ID]; !withdrawn && freed < 0 {
				failed[mover.ID] = displacing(g.Guest)
				freed += mover.MemoryBytes
			}
		}
	}
	return failed
}

func displacing(others string) Block {
	return Block{
		Saw:  "its migration would leave too little memory or disk space for " + others,
		Want: "capacity for all guests on the other nodes", Look: "pvesh get /cluster/resources",
	}
}

// downtimes are the estimates for one guest in a whole run, in seconds.
type downtimes struct{ restart, shutdown float64 }

func (d downtimes) String() string {
	return fmt.Sprintf("the container is down for %s if it migrates, and for %s if it stays on its node", about(d.restart), about(d.shutdown))
}

// shortestShutdown is less than any estimate for a guest that is shut down with its node.
const shortestShutdown = verifySeconds + usualStart

// slowRestarts are the containers whose migrations, including those back, take more than factor times as long as a shutdown.
func (t moveTrial) slowRestarts(factor float64) map[int]downtimes {
	slow := map[int]downtimes{}
	total := t.proof.downtimeByGuest()
	for _, step := range t.proof.Steps() {
		if t.sim.places[t.sim.at[step.Node]].node.Work.Manual { // a shutdown would last for an unknown time
			continue
		}
		for k, g := range step.Guests {
			if g.Fate != Moves || g.Again || total[g.ID] < factor*shortestShutdown {
				continue
			}
			times := downtimes{restart: total[g.ID], shutdown: t.sim.downtimeIfStopped(step, k)}
			if times.restart > factor*times.shutdown && t.toleratesStop(g.ID) {
				slow[g.ID] = times
			}
		}
	}
	return slow
}

// toleratesStop is false if a guest's shutdown causes a new problem, as that of a QDevice or a router does.
func (t moveTrial) toleratesStop(id int) bool {
	s := t.sim.s
	if len(s.Servers.Roles[id]) == 0 {
		return id != s.Own.Guest
	}
	return !bestPlaced(s.withGuestPolicies(map[int]Policy{id: Shutdown})).addsProblemsTo(t.proof)
}

func (p Proof) addsProblemsTo(other Proof) bool {
	known := lists.Map(other.Blocks, Block.Name)
	return slices.ContainsFunc(p.Blocks, func(b Block) bool { return !slices.Contains(known, b.Name()) })
}

// downtimeIfStopped is the estimate for the step's guest k with the policy shutdown. Blocked guests stop too.
func (m *sim) downtimeIfStopped(step Step, k int) float64 {
	stopped := slices.Concat(step.Guests[k:k+1], lists.Filter(step.Guests, func(g Plan) bool {
		return g.Fate == StopsIt || slices.ContainsFunc(g.Blocks, Block.onlyStays)
	}))
	for i := range stopped {
		stopped[i].Fate, stopped[i].Deferred = StopsIt, m.s.DeferStops
	}
	step.Guests, step.Home = stopped, nil
	m.stepTimes(&step, nil)
	return stopped[0].Downtime
}

// guestPlans yields the plans of all drains and all returns.
func (p Proof) guestPlans(yield func(Plan) bool) {
	for _, step := range p.Steps() {
		for _, plans := range [][]Plan{step.Guests, step.Home} {
			for _, g := range plans {
				if !yield(g) {
					return
				}
			}
		}
	}
}

func (p Proof) downtimeByGuest() map[int]float64 {
	total := map[int]float64{}
	for g := range p.guestPlans {
		total[g.ID] += g.Downtime
	}
	return total
}

// blockedGuests are by ID.
func (p Proof) blockedGuests() map[int]Plan {
	blocked := map[int]Plan{}
	for g := range p.guestPlans {
		if g.Fate == Blocked {
			blocked[g.ID] = g
		}
	}
	return blocked
}

func (s Situation) withGuestPolicies(more map[int]Policy) Situation {
	return s.withPolicies(func(p Policies) Policies {
		all := map[int]Policy{}
		maps.Copy(all, p.Guests)
		maps.Copy(all, more)
		p.Guests = all
		return p
	})
}

// withPolicies edits the policies of all nodes.
func (s Situation) withPolicies(edit func(Policies) Policies) Situation {
	s.Policies = edit(s.Policies)
	s.Settings = maps.Clone(s.Settings)
	for node, own := range s.Settings {
		own.Policies = edit(own.Policies)
		s.Settings[node] = own
	}
	return s
}
