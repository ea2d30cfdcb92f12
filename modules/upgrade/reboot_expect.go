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

// A plan is made before the update is installed, so it can only predict a reboot: as certain, possible or not expected.
// This file makes that prediction for the module reboot, and keeps a run from making a reboot that its plan has ruled
// out. A decision is what the module has decided for one node, and its field expected holds the prediction.

// predictRebootNeed says whether a node will need a reboot once the earlier changes are made.
func predictRebootNeed(bootState packages.Boot, mode string, earlier forecast.Earlier) expect.Reboot {
	demand := sumOfDemands(earlier)                                                     // what the packages to be installed require
	certain, possible := demand.Reboot, slices.Concat(demand.MayReboot, demand.Foreign) // Foreign: packages of unknown origin
	if _, due := forecast.Last[kernel.NeedsReboot](earlier); due {
		certain = append(certain, "kernel settings")
	}
	labels := map[string]string{
		"kernel": "kernel " + bootState.Next(), "settings": "kernel settings",
		"microcode": "microcode", "libraries": "replaced libraries",
	}
	// Add the reasons that the node has already.
	for _, reason := range bootState.Reasons() {
		switch {
		case len(demand.Reboot) > 0: // the installation's own reason is shown instead
		case slices.Contains(demand.Ends, reason.Code): // the installation removes this reason
		case slices.Contains(demand.MayEnd, reason.Code): // the installation may remove it
			possible = lists.AppendNew(possible, labels[reason.Code])
		default:
			certain = lists.AppendNew(certain, labels[reason.Code])
		}
	}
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

// isUnapproved reports whether the reboot is left out because no approved plan shows it.
func (d decision) isUnapproved(t module.Target, args rebootArgs) bool {
	switch {
	case expect.KeptInPlace(t, t.Host().Name):
		return true // the node is upgraded without a drain, so it still runs its guests
	case !args.OnlyPlanned:
		return false
	case module.Performing(t):
		reboots := func(c module.Change) bool { return c.Action == module.Reboot }
		return !slices.ContainsFunc(module.SituationOf(t).Approved, reboots)
	}
	// The plan omits a reboot that it does not expect. But omitting it would also omit a pending removal of fallback
	// kernel pins (unpin).
	unexpected := d.dependsOnEarlierTasks() && d.expected.Likelihood == expect.NotExpected
	return unexpected && !d.unpin
}

func (d decision) dependsOnEarlierTasks() bool { return d.predicted != "" }

// warnOfSkippedReboot warns only if the reboot is known to be needed, and not while it is a mere prediction.
func (d decision) warnOfSkippedReboot(t module.Target) {
	if !d.dependsOnEarlierTasks() {
		t.Warn(t.Host().Name, "a reboot is needed, but was skipped because the plan did not show it: "+
			strings.Join(d.reasons, "; ")+". To reboot: pxrun apply rolling_reboot")
	}
}

// displayText returns the text that a plan shows instead of the reboot's Change.Summary, or "" to show the summary. The
// summary itself cannot say this, because old saved plans compare it.
func (d decision) displayText(host string) string {
	switch {
	case !d.dependsOnEarlierTasks() || d.expected.Likelihood == expect.Possible:
		return ""
	case d.expected.Likelihood == expect.Certain:
		return "reboot " + host + ": " + d.expected.Why
	}
	return "no reboot is expected; reboot " + host + " only if necessary"
}
