package canned

import "github.com/pxrun/pxrun/engine/module"

// KeepsGoing says that the run goes on after failures, and has met these so far.
func KeepsGoing(setbacks ...module.Setback) Fact {
	return func(c *Cluster) {
		c.Target.Setbacks = &module.SetbackLog{}
		for _, s := range setbacks {
			c.Target.Setbacks.Add(s)
		}
	}
}
