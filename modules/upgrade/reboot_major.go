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

// rebootMajor is the mode that restarts a node exactly once, between the installation of Proxmox VE 9 and its first boot.
const rebootMajor = "major_upgrade"

// decideReboot decides whether the node must reboot. In the mode rebootMajor, it first reads the stage of the major
// upgrade.
func decideReboot(ctx context.Context, t module.Target, s start, args rebootArgs) (decision, error) {
	host := t.Host().Name
	s.node = host
	s, excused := s.withoutAcceptedSettings(accept.PolicyOf(t).With(checks.Overrides{Decided: args.Decided}))
	if excused != nil {
		t.Record(host, *excused)
	}
	if args.Mode != rebootMajor {
		return decide(s, args, t.Run(), coming(t, host))
	}
	r, err := members.Try(ctx, t, host, major.StageProbe)
	if err != nil {
		return decision{}, err
	}
	stage, err := major.ParseStage(r)
	if err != nil {
		return decision{}, fmt.Errorf("%s: %w", host, err)
	}
	return decideMajor(s, stage, args, t.Run(), !module.Performing(t) || forecast.Of(t).Any())
}

// decideMajor decides on the reboot from the stage of the major upgrade. ahead means that earlier tasks have not run
// yet.
func decideMajor(s start, stage major.Stage, args rebootArgs, run string, ahead bool) (decision, error) {
	switch {
	case stage == major.New:
		args.Mode = packages.RebootNever // a fallback pin may be left
		return decide(s, args, run, "")
	case stage != major.Installed && ahead:
		return decision{restart: true, reasons: []string{"first boot of Proxmox VE 9"}, predicted: "Proxmox VE 9 is installed first"}, nil
	case stage != major.Installed:
		return decision{}, &module.Refusal{
			Saw: fmt.Sprintf("Proxmox VE 9 is not completely installed (stage %s)", stage), Want: "a finished installation", Look: "pveversion; dpkg --audit", Fix: "run major_install first",
		}
	}
	args.Mode = packages.RebootAuto
	d, err := decide(s, args, run, "")
	if err == nil && s.Stays() && s.Next() == s.Running && s.pinned == nil {
		return decision{}, &module.Refusal{
			Saw:  "the node stays on " + s.Running + ", because its Proxmox VE 9 kernel failed and is blocked",
			Want: "a kernel of Proxmox VE 9", Look: "pxrun status; apt list 'proxmox-kernel-*'",
			Fix: "install another kernel and pin it with proxmox-boot-tool kernel pin. Alternatively, pin the blocked kernel " +
				"once the cause is fixed. In both cases, continue with: pxrun resume",
		}
	}
	if err == nil && s.pinned == nil && (!d.restart || s.Next() == s.Running) {
		return decision{}, &module.Refusal{
			Saw: "the next boot would use " + s.Running + " again, a kernel of Proxmox VE 8", Want: "a kernel of Proxmox VE 9",
			Look: "proxmox-boot-tool kernel list", Fix: "remove the pin with proxmox-boot-tool kernel unpin, or install proxmox-default-kernel",
		}
	}
	return d, err
}

// newKernelSince reports whether pxrun's last restart succeeded and another kernel has arrived since, as when one run installs
// the latest Proxmox VE 8 and then 9.
func (s start) newKernelSince() bool {
	return s.sent != nil && s.sent.Expect == s.Running && s.Next() != s.Running
}
