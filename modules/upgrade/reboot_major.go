package upgrade

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file decides whether the module reboot restarts a node. Normally the function decide does so, from the node's
// boot state (type start). The upgrade from Proxmox VE 8 to 9 adds two rules: the node must not reboot before 9 is
// completely installed, and it must then boot a kernel of 9.

// rebootMajor is the value of the argument "mode" that reboots a node exactly once, after the installation of Proxmox
// VE 9.
const rebootMajor = "major_upgrade"

// decideReboot decides whether the node must reboot, in any mode.
func decideReboot(ctx context.Context, t module.Target, bootState start, args rebootArgs) (decision, error) {
	host := t.Host().Name
	bootState.node = host
	// Kernel settings that the last boot did not apply are no reason to reboot if the user has accepted that.
	bootState, acceptance := bootState.withoutAcceptedSettings(accept.PolicyOf(t).With(checks.Overrides{Decided: args.Decided}))
	if acceptance != nil {
		t.Record(host, *acceptance)
	}
	if args.Mode != rebootMajor {
		pendingChange := coming(t, host) // says how an earlier task will change the packages or kernel settings
		return decide(bootState, args, t.Run(), pendingChange)
	}
	r, err := members.Try(ctx, t, host, major.StageProbe)
	if err != nil {
		return decision{}, err
	}
	stage, err := major.ParseStage(r)
	if err != nil {
		return decision{}, fmt.Errorf("%s: %w", host, err)
	}
	predicting := !module.Performing(t) || forecast.Of(t).Any()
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
	return bootedExpectedKernel && s.Next() != s.Running
}
