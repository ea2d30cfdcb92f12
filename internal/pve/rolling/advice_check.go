package rolling

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/permit"
)

// adviceTries bounds the simulations that check the advice of a blocked proof.
const adviceTries = 4

// offeredMove is the policy by which a block's first override would move its guest, or "".
func (b Block) offeredMove() Policy {
	if settings := b.Override.Settings(); len(settings) > 0 {
		if p := Policy(settings[0].Word); p == MigrateWithDisks || p == RestartContainer {
			return p
		}
	}
	return ""
}

// withdrawFailingMoves simulates all offered moves together. A guest that would then lack a target, or take the place of
// another guest, is offered a shutdown instead.
func (p *Proof) withdrawFailingMoves(s Situation) {
	if p.Holds() || s.Policies.Permanent {
		return
	}
	blocked := p.blockedGuests()
	moves := map[int]Policy{}
	for _, b := range p.Blocks {
		if id, known := blocked[b.Guest]; known && b.offeredMove() != "" {
			moves[id] = b.offeredMove()
		}
	}
	if len(moves) == 0 {
		return
	}
	s.Overcommit = s.Overcommit || p.lacksMemory() // as those blocks advise
	working := workingMoves(s, moves, blocked)
	named := newSim(&s).named
	for i, b := range p.Blocks {
		id, known := blocked[b.Guest]
		if !known || b.offeredMove() == "" || working[id] != "" {
			continue
		}
		if b.stay.IsZero() {
			b.stay = policyFor([]int{id}, Shutdown, named)
		}
		p.Blocks[i].Override = permit.Join(": ", b.stay, permit.Text("no other node can run the guest"))
	}
}

// workingMoves removes moves until the rest blocks no guest that was not blocked before.
func workingMoves(s Situation, moves map[int]Policy, before map[string]int) map[int]Policy {
	for try := 0; try < adviceTries && len(moves) > 0; try++ {
		tried := len(moves)
		displaces := false
		for name, id := range bestPlaced(s.withGuestPolicies(moves)).blockedGuests() {
			_, was := before[name]
			displaces = displaces || !was
			delete(moves, id)
		}
		switch {
		case len(moves) < tried:
		case displaces:
			delete(moves, slices.Max(slices.Collect(maps.Keys(moves))))
		default:
			return moves
		}
	}
	return nil
}

// blockedGuests maps Block.Guest to the guest's ID.
func (p Proof) blockedGuests() map[string]int {
	ids := map[string]int{}
	for _, round := range p.Rounds {
		for _, step := range round.Steps {
			for _, g := range step.Guests {
				if g.Fate == Blocked {
					ids[g.Guest] = g.ID
				}
			}
		}
	}
	return ids
}

func (s Situation) withGuestPolicies(more map[int]Policy) Situation {
	extended := func(p Policies) Policies {
		all := map[int]Policy{}
		maps.Copy(all, p.Guests)
		maps.Copy(all, more)
		p.Guests = all
		return p
	}
	s.Policies = extended(s.Policies)
	s.Settings = maps.Clone(s.Settings)
	for node, own := range s.Settings {
		own.Policies = extended(own.Policies)
		s.Settings[node] = own
	}
	return s
}
