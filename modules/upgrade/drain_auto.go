package upgrade

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/expect"
	blockwatch "github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// This file makes the decision of drain = "auto". Many updates need no reboot and do not disturb guests. A node with
// such an update is upgraded "in place": its guests keep running on it. The decision is part of a rolling.Work:
//
//   - InPlace: the node is not drained.
//   - MayStay: undecided, because the packages are not known yet.
//   - Neither: the node is drained. Why explains a reboot, and Drain holds any other reason for the drain.

// drainAuto is the mode that drains a node only if the node's update requires a drain.
const drainAuto = "auto"

// workInAutoMode decides from a node's planned changes whether the node needs a drain in the mode drainAuto. drainRecord
// is nil for a node in service. kept means that the run has already committed to leaving the node's guests in place.
func workInAutoMode(host module.RollHost, drainRecord *ledger, kept bool) rolling.Work {
	work := workOf(host)
	changes := forecast.Work(host)  // what the rolling block's other tasks plan on the node
	demand := sumOfDemands(changes) // what their packages require
	hasUnknownEffect := changes.Some(func(c forecast.Change) bool {
		_, declaresDemand := forecast.Value[packages.Demand](c)
		return !declaresDemand && !c.Does(forecast.Upgrades|forecast.Reboots|forecast.Downloads)
	})
	hasNoWork := host.Idle != ""
	planIsUnknown := !changes.Any() || host.Unknown != ""
	switch {
	// First, what is already settled.
	case hasNoWork:
	case drainRecord != nil && !drainRecord.InPlace:
		work.Drain = "the node is already drained"
	case kept:
		work.InPlace = true
		work.Reboot, work.Why = rolling.No, ""

	// Then, any reason for a drain.
	case work.Reboot == rolling.Yes:
	case len(demand.Drain) > 0:
		work.Drain = humanize.Few(demand.Drain, 2)
	case len(demand.Foreign) > 0:
		work.Drain, work.Why = "unknown origin of "+humanize.Few(demand.Foreign, 2), ""
	case hasUnknownEffect || planIsUnknown:
		work.Drain = "the effect of the tasks is unknown"

	// Without one, the guests stay once all packages are known and a reboot is ruled out.
	case demand.Unsure:
		work.MayStay = true
	case work.Reboot == rolling.No:
		work.InPlace = true
	}
	return work
}

// workFor returns the planned work on a node, taking the drain mode into account.
func (a drainArgs) workFor(t module.Target, h module.RollHost, drainRecord *ledger) rolling.Work {
	if a.Mode != drainAuto {
		return workOf(h)
	}
	w := workInAutoMode(h, drainRecord, expect.KeptInPlace(t, h.Name))
	w.MayStay = w.MayStay && !module.Performing(t) // during the run, an undecided node is drained
	return w
}

// decideDrain calls workFor for the task's node. Outside a rolling block, the work is unknown.
func (a drainArgs) decideDrain(t module.Target, drainRecord *ledger) rolling.Work {
	h, found := blockwatch.RollOf(t).Find(t.Host().Name)
	if !found {
		return rolling.Work{}
	}
	return a.workFor(t, h, drainRecord)
}
