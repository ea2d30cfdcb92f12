package upgrade

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/fallback"
	"github.com/pxrun/pxrun/internal/pve/powercycle"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// With fallback_kernel, a node whose new kernel hangs returns to its old kernel at the next reset (reboot_fallback.go).
// If the site allows it, pxrun causes that reset through the node's BMC.

// checkFallbackSupport warns of what the fallback cannot do on a host, and reports whether a hang may end in a power cycle.
func checkFallbackSupport(ctx context.Context, t module.Target, host string) (mayCycle bool, _ error) {
	r, err := members.Try(ctx, t, host, fallback.SurveyCommand())
	if err != nil {
		return false, fmt.Errorf("%s: cannot inspect the boot loader: %w", host, err)
	}
	if limit := fallback.Limit(r.Out()); limit != "" {
		t.Warn(host, "fallback_kernel is limited: "+limit)
		return false, nil
	}
	if !module.Performing(t) {
		verifyPowerSwitch(ctx, t, host) // only for the warning: the decisive check is the one right before the reboot
	}
	return powercycle.Allowed(t, host) != nil, nil
}

const manualPowerCycleWarning = "if the new kernel hangs, you must power-cycle the node manually: "

// verifyPowerSwitch checks the host's BMC and returns its power switch. It returns nil if pxrun must not cycle the
// power, and warns if the site allows a power cycle but the check fails.
func verifyPowerSwitch(ctx context.Context, t module.Target, host string) *powercycle.Switch {
	bmc := powercycle.Allowed(t, host)
	if bmc == nil {
		return nil
	}
	p, err := powercycle.Prove(ctx, t, host, bmc)
	if err != nil {
		t.Warn(host, manualPowerCycleWarning+err.Error())
	}
	return p
}

// allowPowerCycle permits a single power cycle. The permission also applies to a process that resumes the run.
func allowPowerCycle(ctx context.Context, t module.Target, p *powercycle.Switch, after time.Duration) {
	if p == nil {
		return
	}
	if err := p.Grant(ctx, t, t.Run(), after); err != nil {
		t.Warn(t.Host().Name, manualPowerCycleWarning+err.Error())
	}
}
