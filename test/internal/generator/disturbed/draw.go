package disturbed

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// disturbances are taken in turn, so that a few seeds cover them all.
var disturbances = []Disturbance{
	RepairOnly, ChangeValue, RevertWork, EditFinished, EditComment, ReplaceGuest,
	RepairOnly, ChangeValue, RevertWork, EditFinished, EditFailed, RunNewer, ChangeValue,
}

// targets are the kinds of units that a disturbance applies to.
var targets = map[Disturbance][]kind{
	ChangeValue:  {argument, branch, asserted},
	RevertWork:   {config, guarded},
	EditFinished: {action, config},
	RunNewer:     {action, config},
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// Draw returns the program of a seed.
func Draw(seed uint64) Program {
	r := rand.New(rand.NewPCG(seed, 3)) //nolint:gosec // a seed must repeat its program
	p := Program{Disturbance: disturbances[seed%uint64(len(disturbances))], Unplanned: r.IntN(3) == 0, rolling: r.IntN(3) == 0}
	p.Guest = p.Disturbance == ReplaceGuest || r.IntN(30) == 0
	p.Lookalike = r.IntN(2) == 0
	p.failingHost = pick(r, Hosts...)
	p.disturbedHost = pick(r, p.failingHost, pick(r, Hosts...))
	p.failure = unit{name: "u0", step: r.IntN(3) == 0}
	p.failure.kind = pick(r, failedCommand, failedCommand, failedCommand, failedRead, failedOutput, enclosed, prepared, loose, undone)
	for i := range 1 + r.IntN(4) {
		drawn := pick(r, action, action, config, config, guarded, argument, branch, asserted, overwritten)
		p.units = append(p.units, unit{name: fmt.Sprint("u", i+1), kind: drawn, late: r.IntN(2) == 0, step: r.IntN(3) == 0})
	}
	if kinds := targets[p.Disturbance]; kinds != nil {
		target := &p.units[r.IntN(len(p.units))]
		target.kind = pick(r, kinds...)
		target.late = p.Disturbance == ChangeValue && r.IntN(5) > 0
		p.target = *target
	}
	if p.Disturbance == EditFailed {
		p.target = p.failure
	}
	return p
}

// Smaller lists the programs that have one unit or feature less.
func (p Program) Smaller() []Program {
	var all []Program
	add := func(applies bool, simplify func(*Program)) {
		if applies {
			smaller := p
			simplify(&smaller)
			all = append(all, smaller)
		}
	}
	for i, u := range p.units {
		add(u != p.target, func(s *Program) { s.units = slices.Concat(p.units[:i], p.units[i+1:]) })
	}
	add(p.Disturbance != RepairOnly, func(s *Program) { s.Disturbance, s.target = RepairOnly, unit{} })
	add(p.failure != p.target && !p.failure.is(failedCommand), func(s *Program) { s.failure.kind = failedCommand })
	add(p.Guest && p.Disturbance != ReplaceGuest, func(s *Program) { s.Guest = false })
	add(p.rolling, func(s *Program) { s.rolling = false })
	add(p.Unplanned, func(s *Program) { s.Unplanned = false })
	return all
}
