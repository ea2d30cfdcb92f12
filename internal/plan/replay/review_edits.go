package replay

import "slices"

// This file finds the finished changes whose arguments were edited.

// reopenEditedSteps lets the completed steps run that now make other calls. Their finished calls are still replayed.
func (r *reviewer) reopenEditedSteps() {
	reopened := map[string]bool{}
	for r.cfg.Edited {
		before := len(reopened)
		for _, step := range r.current.diverged {
			if _, recorded := r.past.completed[step]; recorded && !reopened[step] {
				reopened[step] = true
				r.decide(Entry{Kind: Reopened, Scope: step})
			}
		}
		if len(reopened) == before {
			return
		}
		r.current = r.try()
	}
}

// reviewEdits finds each new change that stands where a finished change stood, which the script no longer makes.
func (r *reviewer) reviewEdits(t *trial) {
	if !r.cfg.Edited {
		return
	}
	passed := map[string]int{} // by scope, the position of the last recorded change
	for _, v := range t.visits {
		if c := r.past.calls[v.address]; c != nil {
			if c.Kind != Read {
				passed[v.scope] = c.position
			}
			continue
		}
		next := slices.IndexFunc(r.calls, func(c *pastCall) bool {
			return c.Scope == v.scope && c.position > passed[v.scope] && r.isFinishedChange(c)
		})
		if !v.changes || next < 0 {
			continue
		}
		old, d := r.calls[next], r.described[v.address]
		if _, stillMade := r.described[old.address()]; stillMade || !d.Machine.alters(old.On.machine()) {
			continue
		}
		passed[v.scope] = old.position
		r.described[old.address()] = d
		r.factsOf(old).Edited = true
	}
}
