package upgrade

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/expect"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// A plan is made before the update is installed, so the module reboot can only predict its work. A reboot is certain
// if the update has a new kernel, possible if the packages are not known yet, and not expected if nothing calls for one.
// This file makes that prediction, words it for the plan, and skips a reboot that the plan has ruled out.

// predictRebootNeed says whether a node will need a reboot once the changes of the earlier tasks are made.
func predictRebootNeed(bootState packages.Boot, mode string, earlier forecast.Earlier) expect.Reboot {
	demand := sumOfDemands(earlier) // what the packages to be installed require
	certain, possible := futureRebootReasons(bootState, demand, earlier)
	switch {
	case mode == rebootMajor:
		return expect.Reboot{Likelihood: expect.Certain, Why: "into Proxmox VE 9"}
	case len(certain) > 0:
		return expect.Reboot{Likelihood: expect.Certain, Why: certain[0]}
	case mode == packages.RebootAlways:
		return expect.Reboot{Likelihood: expect.Certain, Why: "as requested"}
	case demand.Unsure || len(possible) > 0:
		return expect.Reboot{Likelihood: expect.Possible, Why: humanize.Few(possible, 2)}
	}
	return expect.Reboot{Likelihood: expect.NotExpected}
}

// futureRebootReasons lists the reasons for a reboot that the earlier tasks create. Unless their packages already make the
// reboot certain, it adds the reasons that the node has now and may still have afterwards.
func futureRebootReasons(bootState packages.Boot, demand packages.Demand, earlier forecast.Earlier) (certain, possible []string) {
	packagesOfUnknownOrigin := demand.Foreign
	certain, possible = demand.Reboot, slices.Concat(demand.MayReboot, packagesOfUnknownOrigin)
	if _, settingsWillChange := forecast.Last[kernel.NeedsReboot](earlier); settingsWillChange {
		certain = append(certain, "kernel settings")
	}
	if len(demand.Reboot) > 0 {
		return certain, possible
	}
	labels := map[string]string{
		"kernel": "kernel " + bootState.Next(), "settings": "kernel settings",
		"microcode": "microcode", "libraries": "replaced libraries",
	}
	for _, reason := range bootState.Reasons() {
		// A present reason can disappear, for example when a rollback removes a kernel that was never booted.
		if disappears := slices.Contains(demand.Ends, reason.Code); disappears {
			continue
		}
		if mayDisappear := slices.Contains(demand.MayEnd, reason.Code); mayDisappear {
			possible = lists.AppendNew(possible, labels[reason.Code])
		} else {
			certain = lists.AppendNew(certain, labels[reason.Code])
		}
	}
	return certain, possible
}

// dependsOnEarlierTasks reports whether the module's decision to reboot a node is only a forecast. In that case,
// d.expected, the result of predictRebootNeed, says how likely the reboot is.
func (d decision) dependsOnEarlierTasks() bool { return d.predicted != "" }

// displayText words the prediction for the plan, or returns "" if the reboot's Change.Summary is good enough. The summary
// itself must keep its wording, because old saved plans compare it.
func (d decision) displayText(host string) string {
	switch {
	case !d.dependsOnEarlierTasks() || d.expected.Likelihood == expect.Possible:
		return ""
	case d.expected.Likelihood == expect.Certain:
		return "reboot " + host + ": " + d.expected.Why
	}
	return "no reboot is expected; reboot " + host + " only if necessary"
}

// isUnapproved reports whether the reboot must be skipped. With the argument only_planned, the plan omits a reboot that
// it does not expect, and the run skips a reboot that the plan has omitted.
func (d decision) isUnapproved(t module.Target, args rebootArgs) bool {
	switch {
	case expect.KeptInPlace(t, t.Host().Name):
		return true // the node is upgraded without a drain, so it still runs its guests
	case !args.OnlyPlanned:
		return false
	case module.Performing(t): // during the run
		return !approvedPlanHasReboot(t)
	default:
		return d.canOmitFromPlan()
	}
}

func approvedPlanHasReboot(t module.Target) bool {
	return slices.ContainsFunc(module.SituationOf(t).Approved, func(c module.Change) bool { return c.Action == module.Reboot })
}

// canOmitFromPlan reports whether no reboot is expected and the task has no other work. A task that skips its reboot
// makes no changes at all.
func (d decision) canOmitFromPlan() bool {
	noRebootExpected := d.dependsOnEarlierTasks() && d.expected.Likelihood == expect.NotExpected
	mustRemoveKernelPins := d.unpin
	return noRebootExpected && !mustRemoveKernelPins
}

// warnOfSkippedReboot warns only if the reboot is known to be needed, and not while it is a mere prediction.
func (d decision) warnOfSkippedReboot(t module.Target) {
	if !d.dependsOnEarlierTasks() {
		t.Warn(t.Host().Name, "a reboot is needed, but was skipped because the plan did not show it: "+
			strings.Join(d.reasons, "; ")+". To reboot: pxrun apply rolling_reboot")
	}
}
