package canned

import "github.com/pxrun/pxrun/internal/plan/salvage"

// KeepsGoing says that the run goes on after failures, and has met these so far.
func KeepsGoing(setbacks ...salvage.Setback) Fact {
	return func(c *Cluster) {
		c.Target.ledger = &salvage.SetbackLog{}
		for _, s := range setbacks {
			c.Target.ledger.Add(s)
		}
	}
}

// SetbackLog implements salvage.Keeper.
func (t *Target) SetbackLog() *salvage.SetbackLog { return t.ledger }
