package rolling

import (
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// ReviewMoveLimits warns of each migration whose estimate exceeds the limit of the node that it leaves. 0 is no limit.
func (p *Proof) ReviewMoveLimits(limitOf func(node string) time.Duration, policy checks.Policy) {
	var plans []Plan
	for _, round := range p.Rounds {
		for _, step := range round.Steps {
			plans = append(plans, step.Guests...)
		}
	}
	seen := map[int]bool{}
	for _, g := range lists.Filter(plans, func(g Plan) bool { return g.Fate == Moves }) {
		limit := limitOf(g.From)
		problem := GuestProblem(guest.Guest{ID: g.ID, Kind: g.Kind}.SID())
		problem.Check = "time_limit"
		fits := limit == 0 || Duration(g.Seconds) <= limit
		if fits || seen[g.ID] || policy.Allows(problem) {
			continue
		}
		seen[g.ID] = true
		f := pve.Finding{
			Node: g.From, Name: problem.Name(), Remedy: "increase the limit. For details: pxrun explain " + problem.Name(),
			Saw: fmt.Sprintf("the migration of %s takes about %s, but its time limit is %s",
				g.Guest, humanize.Span(Duration(g.Seconds).Round(time.Minute)), humanize.Span(limit)),
		}
		p.Overlong = append(p.Overlong, f)
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s (%s). To fix this, %s", f.Saw, f.Name, f.Remedy))
	}
}
