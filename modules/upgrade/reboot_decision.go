package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file decides whether the module reboot restarts a node. Normally the function decide does so, from the node's
// boot state (type start). The upgrade from Proxmox VE 8 to 9 adds two rules: the node must not reboot before 9 is
// completely installed, and it must then boot a kernel of 9.
//
// A plan is made before the update is installed, so it can only predict the decision. A reboot that it has ruled out is
// skipped.
//
// A kernel setting is "missed" if it is still not in effect after a reboot. Another reboot would not help, so the module
// refuses to continue, unless the user accepts the problem.

// rebootMajor is the value of the argument "mode" that reboots a node exactly once, after the installation of Proxmox
// VE 9.
const rebootMajor = "major_upgrade"

// decideReboot decides whether the node must reboot, in any mode.
func decideReboot(ctx context.Context, t module.Target, bootState start, args rebootArgs) (decision, error) {
	host := t.Host().Name
	bootState.node = host
	// Kernel settings that the last boot did not apply are no reason to reboot if the user has accepted that.
	bootState, acceptance := bootState.withoutAcceptedSettings(accept.PolicyOf(t))
	if acceptance != nil {
		t.Record(host, *acceptance)
	}
	if args.Mode != rebootMajor {
		pendingChange := coming(t, host) // says how an earlier task will change the packages or kernel settings
		d, err := decide(bootState, args, t.Run(), pendingChange)
		if err == nil && pendingChange == "" && mayBecomeNecessary(ctx, t, args, d) {
			return decide(bootState, args, t.Run(), comingPerhaps)
		}
		return d, err
	}
	r, err := members.Try(ctx, t, host, major.StageProbe)
	if err != nil {
		return decision{}, err
	}
	stage, err := major.ParseStage(r)
	if err != nil {
		return decision{}, fmt.Errorf("%s: %w", host, err)
	}
	predicting := !t.Performing() || forecast.Of(t).Any()
	return decideMajor(bootState, stage, args, t.Run(), predicting)
}

// decideMajor decides on the reboot from how far the major upgrade has come. predicting means that the earlier tasks,
// which install Proxmox VE 9, have not run yet.
func decideMajor(bootState start, stage major.Stage, args rebootArgs, run string, predicting bool) (decision, error) {
	switch {
	case stage == major.New: // the node already runs Proxmox VE 9
		args.Mode = packages.RebootNever // decide may still have to remove the pins of a fallback kernel
		return decide(bootState, args, run, "")
	case stage != major.Installed && predicting:
		return decision{restart: true, reasons: []string{"first boot of Proxmox VE 9"}, predicted: "Proxmox VE 9 is installed first"}, nil
	case stage != major.Installed:
		return decision{}, &module.Refusal{
			Saw:  fmt.Sprintf("Proxmox VE 9 is not completely installed (stage %s)", stage),
			Want: "a finished installation", Look: "pveversion; dpkg --audit", Fix: "run major_install first",
		}
	}
	// Proxmox VE 9 is installed, but the node still runs a kernel of 8.
	args.Mode = packages.RebootAuto
	d, err := decide(bootState, args, run, "")
	tryingNewKernel := bootState.hasFallbackPins() // an earlier attempt has pinned the new kernel for one boot
	if err != nil || tryingNewKernel {
		return d, err
	}
	bootsOldKernel := bootState.Next() == bootState.Running
	pinnedByPxrun := bootState.HasLastingPin()
	if bootsOldKernel && pinnedByPxrun {
		return decision{}, &module.Refusal{
			Saw:  "the node stays on " + bootState.Running + ", because its Proxmox VE 9 kernel failed and is blocked",
			Want: "a kernel of Proxmox VE 9", Look: "pxrun status; apt list 'proxmox-kernel-*'",
			Fix: "install another kernel and pin it with proxmox-boot-tool kernel pin. Alternatively, pin the blocked kernel " +
				"once the cause is fixed. In both cases, continue with: pxrun resume",
		}
	}
	if bootsOldKernel || !d.restart {
		return decision{}, &module.Refusal{
			Saw: "the next boot would use " + bootState.Running + " again, a kernel of Proxmox VE 8", Want: "a kernel of Proxmox VE 9",
			Look: "proxmox-boot-tool kernel list", Fix: "remove the pin with proxmox-boot-tool kernel unpin, or install proxmox-default-kernel",
		}
	}
	return d, nil
}

// newKernelSince reports whether pxrun's last restart succeeded and another kernel has arrived since, as when one run installs
// the latest Proxmox VE 8 and then 9.
func (s start) newKernelSince() bool {
	bootedExpectedKernel := s.sent != nil && s.sent.Expect == s.Running // sent describes pxrun's last reboot
	return bootedExpectedKernel && s.Next() != s.Running && s.Next() != s.sent.Later
}

// laterKernel is the kernel that the node boots once its one-time pin and its fallback pins are gone.
func (s start) laterKernel() string {
	s.OneShotPin = ""
	if s.hasFallbackPins() {
		s.Pin = s.pinned.Before
	}
	return s.IntendedKernel()
}

// predictRebootNeed says whether a node will need a reboot once the changes of the earlier tasks are made.
func predictRebootNeed(bootState packages.Boot, mode string, earlier forecast.Earlier) module.PlannedReboot {
	demand := sumOfDemands(earlier) // what the packages to be installed require
	certain, possible := futureRebootReasons(bootState, demand, earlier)
	switch {
	case mode == rebootMajor:
		return module.PlannedReboot{Likelihood: module.RebootCertain, Why: "into Proxmox VE 9"}
	case len(certain) > 0:
		return module.PlannedReboot{Likelihood: module.RebootCertain, Why: certain[0]}
	case mode == packages.RebootAlways:
		return module.PlannedReboot{Likelihood: module.RebootCertain, Why: "as requested"}
	case demand.Unsure || len(possible) > 0:
		return module.PlannedReboot{Likelihood: module.RebootPossible, Why: humanize.Few(possible, 2)}
	}
	return module.PlannedReboot{Likelihood: module.RebootNotExpected}
}

// futureRebootReasons lists the reasons for a reboot that the earlier tasks create. Unless their packages already make the
// reboot certain, it adds the reasons that the node has now and may still have afterwards.
func futureRebootReasons(bootState packages.Boot, demand packages.Demand, earlier forecast.Earlier) (certain, possible []string) {
	packagesOfUnknownOrigin := demand.Foreign
	certain, possible = demand.Reboot, slices.Concat(demand.MayReboot, packagesOfUnknownOrigin, otherRebootCauses(earlier))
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

// displayText words the prediction for the plan, or returns "" if the reboot's Change.Summary is good enough.
func (d decision) displayText(host string) string {
	switch {
	case d.predicted == comingPerhaps && d.expected.Likelihood == module.RebootPossible:
		return "reboot " + host + " if an earlier task makes that necessary"
	case !d.dependsOnEarlierTasks() || d.expected.Likelihood == module.RebootPossible:
		return ""
	case d.expected.Likelihood == module.RebootCertain:
		return "reboot " + host + ": " + d.expected.Why
	}
	return "no reboot is expected; reboot " + host + " only if necessary"
}

// isUnapproved reports whether the reboot must be skipped. With the argument only_planned, the plan omits a reboot that
// it does not expect, and the run skips a reboot that the plan has omitted.
func (d decision) isUnapproved(t module.Target, args rebootArgs) bool {
	switch {
	case t.Upgrade().KeptInPlace(t.Host().Name):
		return true // the node is upgraded without a drain, so it still runs its guests
	case !args.OnlyPlanned:
		return false
	case t.Performing(): // during the run
		return !approvedPlanHasReboot(t)
	default:
		return d.canOmitFromPlan()
	}
}

func approvedPlanHasReboot(t module.Target) bool {
	return slices.ContainsFunc(t.Situation().Approved, func(c module.Change) bool { return c.Action == module.Reboot })
}

// canOmitFromPlan reports whether no reboot is expected and the task has no other work. A task that skips its reboot
// makes no changes at all.
func (d decision) canOmitFromPlan() bool {
	noRebootExpected := d.dependsOnEarlierTasks() && d.expected.Likelihood == module.RebootNotExpected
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

// missedSettings is the finding that a boot has not put the configured kernel settings into effect.
const missedSettings = "kernel:settings"

func isMissedSetting(d kernel.Difference) bool { return d.Missed }

// hasSettingsAwaitingReboot reports whether a setting that needs a reboot was changed after the last boot.
func (s start) hasSettingsAwaitingReboot() bool {
	return slices.ContainsFunc(s.Settings, func(d kernel.Difference) bool { return !d.Missed && !d.NeedsNoReboot })
}

// refuseMissedSettings returns a refusal that lists the kernel settings that are not in effect after the reboot.
func refuseMissedSettings(s start) error {
	missed := lists.Filter(s.Settings, isMissedSetting)
	return accept.Named(&module.Refusal{
		Saw:  "this run has rebooted the node, but these kernel settings are not in effect: " + kernel.List(missed),
		Want: "all configured kernel settings in effect",
		Look: "cat /proc/cmdline; modprobe -c; journalctl -b -u systemd-modules-load",
		Fix:  "fix the cause and reboot the drained node manually; then pxrun resume",
	}, missedProblem(s.node))
}

// missedProblem returns the problem that the user can accept. All boot checks borrow the type major.Finding.
func missedProblem(host string) checks.Problem {
	return boot.Problem(host, major.Finding{Name: missedSettings, Kind: major.Decision})
}

// withoutAcceptedSettings removes the missed kernel settings from s if the policy accepts them. It then also returns a
// module.Reading, the entry of the run's report that says what was found and why it was accepted.
func (s start) withoutAcceptedSettings(policy checks.Policy) (start, *module.Reading) {
	missed := lists.Filter(s.Settings, isMissedSetting)
	why, excused := policy.Excuses(missedProblem(s.node))
	if !excused || len(missed) == 0 {
		return s, nil
	}
	s.Settings = slices.DeleteFunc(slices.Clone(s.Settings), isMissedSetting)
	reading := module.Reading{Gate: "kernel settings", Saw: "not in effect: " + kernel.List(missed)}
	reading = accept.Excused(reading, missedProblem(s.node), why)
	return s, &reading
}
