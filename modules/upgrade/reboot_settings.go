package upgrade

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/kernel"
)

// missedSettings is the finding that a boot has not put the configured kernel settings into effect.
const missedSettings = "kernel:settings"

func missed(d kernel.Difference) bool { return d.Missed }

// newSettingsSince reports whether kernel settings that wait for a restart were changed after the last one.
func (s start) newSettingsSince() bool {
	return slices.ContainsFunc(s.Settings, func(d kernel.Difference) bool { return !d.Missed && !d.AtOnce })
}

// refuseMissed names the kernel settings that a node has come back without.
func refuseMissed(s start) error {
	all := slices.DeleteFunc(slices.Clone(s.Settings), func(d kernel.Difference) bool { return !missed(d) })
	return permit.With(&module.Refusal{
		Saw:  "this run has restarted it, and these kernel settings are not in effect: " + kernel.List(all),
		Want: "running values that are the configured ones",
		Look: "cat /proc/cmdline; modprobe -c; journalctl -b -u systemd-modules-load",
		Fix:  "remove the cause and restart the drained node manually; then pxrun resume",
	}, permit.Map("decided", missedSettings, "your reason"))
}
