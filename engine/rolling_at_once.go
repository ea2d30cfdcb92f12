package engine

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A rolling block's max_unavailable may allow three hosts to be out of service at once, while the cluster tolerates only two.
// BlockPlan.AtOnce is the number that applies. BlockPlan.Limit is the same number if it was lowered like that, and otherwise 0.
// Only Limit is saved, and it binds the run.

// limitTo lowers the number of hosts that a rolling block may take out of service at once; 0 changes nothing. The
// block's module.Roller recomputes that number before each host, and could otherwise exceed what was approved.
func (b *BlockPlan) limitTo(hosts int) {
	if hosts > 0 && hosts < b.AtOnce {
		b.AtOnce = hosts
		b.Limit = hosts
	}
}

// limitOf is the Limit of a block; 0 if it has none.
func limitOf(blocks []BlockPlan, name string) int {
	return lists.First(blocks, func(b BlockPlan) bool { return b.Name == name }).Limit
}

// earlierLimit returns the limit that an earlier process of the run has recorded, or 0. A takeover must keep that
// limit, because nobody approves its plan.
func earlierLimit(terms event.Terms, block string) int {
	first, _ := terms.Find(func(h event.HostTerms) bool { return h.Block == block && h.Attempt.Limit > 0 })
	return first.Attempt.Limit
}

// rejectHigherLimits refuses the new plan, now, if it takes more hosts out at once than the saved plan p.
func (p *Plan) rejectHigherLimits(now *Plan) error {
	for _, b := range now.Blocks {
		if saved := limitOf(p.Blocks, b.Name); saved > 0 && b.AtOnce > saved {
			difference := fmt.Sprintf("%d hosts would be out of service at the same time, but the saved plan showed %d", b.AtOnce, saved)
			return &StaleError{Differences: []string{difference}}
		}
	}
	return nil
}
