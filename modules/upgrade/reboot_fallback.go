package upgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/fallback"
	"github.com/pxrun/pxrun/internal/pve/powercycle"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// The argument fallback_kernel of the module reboot protects a node from a kernel that does not boot. Suppose that a node
// runs 6.8 and has just installed 6.14. Before the reboot, pinFallbackChange pins 6.14 for one boot, and 6.8 for all later
// boots. Afterwards, the node's boot state (type start) shows one of three outcomes:
//
//   - 6.14 runs. unpinFallbackChange removes the pins.
//   - 6.14 has failed, and a reset has brought 6.8 back (fellBack). unpinFallbackChange also blocks 6.14 on all nodes.
//   - The boot loader has not tried 6.14 (skippedNewKernel). The module refuses to continue.
//
// If the new kernel hangs and the site allows it, pxrun causes the reset through the node's BMC.

// pinFallbackChange returns the change that boots the new kernel once, and the running kernel on later boots.
func pinFallbackChange(host string, s start, next string, args rebootArgs) module.Change {
	return module.Change{
		ID: host + "/pin", Host: host, Action: module.Update, Prepares: true,
		Summary: fmt.Sprintf("pin kernel %s for the next boot of %s, and %s for later boots", next, host, s.Running),
		Undo: &module.Undo{
			Host: host, State: "a kernel is pinned on " + host, Minor: true,
			Summary: "remove the kernel pins on " + host + ", unless the new kernel has failed",
			Command: fallback.UndoCommand(rejected.BlockKernelScript(s.Boot, s.Running, next)),
		},
		Apply: func(ctx context.Context, t module.Target) error {
			return runOn(ctx, t, host, "pin kernels", fallback.ArmCommand(s.BootID, s.Running, next, args.networkTimeout()))
		},
	}
}

// unpinFallbackChange returns the change that checks which kernel has booted, and removes the fallback pins.
func unpinFallbackChange(host string, stateAtPlan start, args rebootArgs, d decision) module.Change {
	c := module.Change{
		ID: host + "/unpin", Host: host, Action: module.Update, Predicted: d.predicted,
		Summary: "check the kernel, and remove the kernel pins on " + host,
		Undoes:  []string{host + "/pin"},
		// If no reboot was planned, the pins are from an earlier run, and may have hidden a newer kernel. The task must
		// then be planned again without them.
		Invalidates: func() bool { return !d.restart },
	}
	planShowsFailure := stateAtPlan.fellBack()
	if planShowsFailure {
		pins := stateAtPlan.pinned
		c.Summary = fmt.Sprintf("block kernel %s, which has failed on %s, and stay on %s", pins.New, host, pins.Old)
	}
	c.Apply = func(ctx context.Context, t module.Target) error {
		stateNow, err := awaitKernelCheck(ctx, t, host, args)
		if err != nil {
			return err
		}
		err = removeFallbackPins(ctx, t, host, stateNow)
		failed, kernelFailed := errors.AsType[fellBackError](err)
		pxrunRunsOnNode := d.own // the run then resumes unattended after the reboot, so a warning would go unnoticed
		if kernelFailed && planShowsFailure && !pxrunRunsOnNode {
			t.Warn(host, failed.summary()+". To roll back the rest of the upgrade: pxrun apply rollback")
			return nil
		}
		return err
	}
	return c
}

// networkTimeout is how long a new kernel may take to bring up the network. It is only a part of return_within, which
// must also cover two boots: that of the new kernel, and that of the old one after a failure.
func (a *rebootArgs) networkTimeout() time.Duration { return max(a.Return/4, 2*time.Minute) }

func (s start) hasFallbackPins() bool { return s.pinned != nil }

// fellBack reports whether the node has tried the new kernel and runs another.
func (s start) fellBack() bool {
	p := s.pinned
	return p != nil && !p.Untried && s.BootID != p.BootID && s.Running != p.New
}

// skippedNewKernel reports whether the node was rebooted to try the new kernel, but the boot loader did not try it.
func (s start) skippedNewKernel() bool {
	p := s.pinned
	if p == nil || !p.Untried {
		return false
	}
	rebootedSincePinning := s.BootID != p.BootID
	lastRebootRequest := s.sent
	return rebootedSincePinning && lastRebootRequest != nil && lastRebootRequest.BootID == p.BootID
}

// awaitKernelCheck waits until pxrun-fallback.service has checked the new kernel, and then reads the node. A node that
// answers SSH may still lack its cluster network, and then reboots once more.
func awaitKernelCheck(ctx context.Context, t module.Target, host string, args rebootArgs) (start, error) {
	err := t.WaitFor(ctx, module.Condition{
		Name: host + " has checked its network", Timeout: args.networkTimeout() + args.Return, Every: time.Second,
		Check: func(ctx context.Context) error {
			r, err := members.Try(ctx, t, host, fallback.CheckFinishedCommand())
			if err == nil && r.Exit != 0 {
				return errors.New("pxrun-fallback.service has not finished; pxrun release stops the service")
			}
			return err
		},
	})
	if err != nil {
		return start{}, err
	}
	return readStart(ctx, t, host)
}

// removeFallbackPins removes the fallback from a node. If the new kernel has failed, it blocks that kernel and returns
// a fellBackError.
func removeFallbackPins(ctx context.Context, t module.Target, host string, s start) error {
	const what = "remove the kernel pins"
	if !s.fellBack() {
		const blockNothing = ""
		return runOn(ctx, t, host, what, fallback.RemoveCommand(blockNothing))
	}
	// Block the kernel on the other nodes first. After an interruption, the remaining record of the pins makes pxrun
	// repeat this step.
	good, bad := s.pinned.Old, s.pinned.New
	if err := rejected.BlockKernels(ctx, t, host, good, bad); err != nil {
		return err
	}
	s, err := readStart(ctx, t, host) // now with the newly blocked kernel
	if err != nil {
		return err
	}
	blockOnThisNode := rejected.BlockKernelScript(s.Boot, good, bad)
	if err := runOn(ctx, t, host, what, fallback.RemoveCommand(blockOnThisNode)); err != nil {
		return err
	}
	if err := rejected.UpdatePins(ctx, t, host); err != nil { // makes apt and the boot loader avoid the blocked kernel
		return err
	}
	return &module.RevertedError{Cause: fellBackError{host: host, good: s.Running, bad: bad}}
}

// fellBackError says that a node is safe on its old kernel.
type fellBackError struct{ host, good, bad string }

func (e fellBackError) summary() string {
	return fmt.Sprintf("kernel %s has failed on %s, which now runs kernel %s again. The failed kernel is blocked on all nodes until a "+
		"newer kernel is available", e.bad, e.host, e.good)
}

func (e fellBackError) Error() string {
	return e.summary() +
		"\n  check: journalctl --list-boots; journalctl -b -1 -e. An early failure shows only on the console" +
		"\n  next: pxrun apply rollback rolls back the upgrade; pxrun resume continues without that kernel; " +
		"pxrun release returns the node to service in its current state"
}

// untriedHelp is the advice for a boot loader that did not try the new kernel.
var untriedHelp = permit.Set("fallback_kernel", false).After("the boot loader did not try the new kernel; " +
	"it may be unable to write to the EFI system partition. Run pxrun release, then start again with ")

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
	if !t.Performing() {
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
