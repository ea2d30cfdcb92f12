package upgrade

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// Some kernel settings, such as boot parameters, take effect only at a reboot. A setting is "missed" if the node has
// rebooted and the setting is still not in effect. Another reboot would not help, so the module reboot refuses to
// continue, unless the user accepts the problem.
//
// The type start is a node's boot state. Its Settings list the differences between the configured and the active
// settings.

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
