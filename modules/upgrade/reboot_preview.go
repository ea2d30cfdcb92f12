package upgrade

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/expect"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// previewReboot shows in a plan the lasting problems that would stop a later reboot. After a drain it reads nothing,
// because the drain has its own preview.
func previewReboot(ctx context.Context, t module.Target, args rebootArgs, expected expect.Reboot) (refusals module.Refusals) {
	host := t.Host().Name
	if module.Performing(t) || t.Host().Cluster == "" || expected.Likelihood == expect.Unexpected {
		return nil
	}
	earlier := forecast.Of(t)
	// A block plans its work before its drain, so the forecast lacks that drain.
	if expect.RunsEarlierInBlock(t, "drain", host) || earlier.May(forecast.Drains|forecast.Joins) || mayBeDrained(ctx, t, host) {
		return nil
	}
	doubt := ""
	switch {
	case expected.Likelihood != expect.Certain:
		doubt = "if a reboot is needed"
	case earlier.Some(mayOpenGates):
		doubt = unlessRepaired
	}
	o := gateOptionsOf(ctx, t, host, args)
	f := gates.Read(ctx, t, host, gates.ReadOptions{Away: o.Away, NoGuests: true, Clients: true})
	for _, v := range gates.PreviewUndrained(f, o) {
		refusals = append(refusals, reportPreview(t, v, host, o.Gate, doubt)...)
	}
	return refusals
}

// mayOpenGates is true of every change but those that lead up to a reboot. A site's own command can do anything.
func mayOpenGates(c forecast.Change) bool {
	_, setsKernel := forecast.Value[kernel.NeedsReboot](c)
	return !setsKernel && !c.CacheOnly && !c.Does(forecast.Upgrades|forecast.Downloads)
}
