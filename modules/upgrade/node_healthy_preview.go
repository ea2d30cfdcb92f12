package upgrade

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// refuseStoppedServices is called when the module node_healthy is planned as part of a manual maintenance. A service
// that is stopped now would fail the health check after the work, and the node would stay drained. The plan is
// therefore refused before the drain. A node that is already drained is not refused, so that its maintenance can be
// resumed.
func refuseStoppedServices(ctx context.Context, t module.Target, args nodeHealthyArgs) error {
	host := t.Host().Name
	manualWork := forecast.Of(t).On(host).Changes(HoldID(host)) // an earlier task hands the node over to a person
	if t.Performing() || !manualWork {                          // in an upgrade, the preview of the final health check finds them
		return nil
	}
	// A node that is down for its maintenance gives no answer, and so no verdict.
	answers, _ := members.Answers(ctx, t, host, gates.PreviewProbe)
	verdicts := gates.ParseBaseline(answers).StoppedServices(host, accept.PolicyOf(t))
	if len(verdicts) == 0 || mayBeDrained(ctx, t, host) {
		return nil
	}
	var refusals module.Refusals
	for _, v := range verdicts {
		refusals = append(refusals, reportPreview(t, v, host, "return "+host+" to service", "")...)
	}
	return asError(refusals)
}

// warnOfForeignMaintenance warns if a node that pxrun has not drained is in HA maintenance mode. Somebody else has
// enabled that mode, so pxrun does not end it. Read errors are ignored, because the warning is only a hint.
func warnOfForeignMaintenance(ctx context.Context, t module.Target, node string) {
	state, err := members.Read(ctx, t, node, ha.Read)
	if err != nil || state.Manager == nil || !slices.Contains(state.Manager.Maintenance, node) {
		return
	}
	t.Warn(node, fmt.Sprintf("the node stays in maintenance mode, which was enabled outside pxrun (%s). To disable it, run on any node: "+
		"ha-manager crm-command node-maintenance disable %s", pve.MaintenanceProblem(node).Name(), node))
}
