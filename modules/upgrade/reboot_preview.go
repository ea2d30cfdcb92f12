package upgrade

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/expect"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// previewReboot evaluates the gates (safety checks) of a reboot during planning, although earlier tasks have yet to
// run. The user then learns of a lasting problem before anything is installed. A problem is a refusal if the run is
// certain to meet it, and otherwise a warning.
//
// It does nothing if the node is drained first, because the drain makes the same checks in previewGates.
func previewReboot(ctx context.Context, t module.Target, args rebootArgs, expected expect.Reboot) (refusals module.Refusals) {
	host := t.Host().Name
	if module.Performing(t) || t.Host().Cluster == "" || expected.Likelihood == expect.NotExpected {
		return nil
	}
	earlier := forecast.Of(t)
	// A rolling block plans its drain after its other tasks, so the earlier changes do not include that drain.
	drainedByBlock := expect.RunsEarlierInBlock(t, "drain", host)
	if drainedByBlock || earlier.May(forecast.Drains|forecast.Joins) || mayBeDrained(ctx, t, host) {
		return nil
	}
	condition := "" // when a problem stops the run; empty if it always does
	switch {
	case expected.Likelihood != expect.Certain:
		condition = "if a reboot is needed"
	case earlier.Some(mayOpenGates):
		condition = unlessRepaired
	}
	options := gateOptionsOf(ctx, t, host, args)
	// Clients finds the guests on other nodes that use a storage which this node exports.
	facts := gates.Read(ctx, t, host, gates.ReadOptions{Away: options.Away, NoGuests: true, Clients: true})
	for _, verdict := range gates.PreviewUndrained(facts, options) {
		refusals = append(refusals, reportPreview(t, verdict, host, options.Gate, condition)...)
	}
	return refusals
}

// mayOpenGates reports whether an earlier change might fix a problem that the gates find. Any change might, such as a
// user's command, except downloads, upgrades and kernel settings.
func mayOpenGates(c forecast.Change) bool {
	_, setsKernel := forecast.Value[kernel.NeedsReboot](c)
	return !setsKernel && !c.CacheOnly && !c.Does(forecast.Upgrades|forecast.Downloads)
}

// checkRebootGatesOnce is for the plan of a reboot that depends on no earlier task. It does not wait for a closed gate.
func checkRebootGatesOnce(ctx context.Context, t module.Target, node string, args rebootArgs) module.Refusals {
	o, _ := withRebootOutage(ctx, t, node, gateOptionsOf(ctx, t, node, args)) // the gates refuse a cluster that cannot be read
	return gates.Look(ctx, t, node, o).Refusals(o.Gate)
}
