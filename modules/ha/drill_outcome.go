package ha

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// predictDrill returns what the loss of the node would cause.
func (w *world) predictDrill(ctx context.Context, t module.Target, node string, b pve.Ballot) (failure.Outcome, error) {
	site, err := moves.Read(ctx, t, w.actor)
	if err != nil {
		return failure.Outcome{}, err
	}
	return failure.Cluster{Ballot: b, Site: site}.Without(failure.Loss{Nodes: []string{node}}), nil
}

// refuseUnstartable refuses a drill that would leave an HA guest on a node that lacks its disks or devices.
func refuseUnstartable(t module.Target, node string, o failure.Outcome) (refusals module.Refusals) {
	for _, g := range o.Down {
		if !g.LacksPart() {
			continue
		}
		problem := checks.Problem{Check: health.CheckFailover, Subject: pve.HAProblem(g.SID).Subject}
		refusals = append(refusals, accept.RefuseProblem(t, accept.PolicyOf(t), problem, &module.Refusal{
			Host: node, Gate: "failover drill on " + node, Saw: fmt.Sprintf("HA could not restart %s: %s", g.SID, g.Why),
			Want: "HA guests that can start on another node", Look: "pxrun status --failures",
			Fix: "make the guest's disks and devices available on the other nodes",
		})...)
	}
	return refusals
}
