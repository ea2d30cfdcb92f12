package upgrade

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/fallback"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rejections"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// A node can run well and still be unable to survive its next reboot. For example, kernel 6.14 was rolled back and the
// node runs 6.8, but its boot loader still defaults to 6.14. That is a "hazard" (next_boot_hazards.go).
//
// pxrun controls the boot loader with two kinds of kernel pins. The temporary "fallback pins" try a new kernel for one
// boot, and select the old kernel for later boots. The "lasting pin" keeps a node off a kernel that was rolled back.
// Before a drained node returns to service, pxrun reads its boot state (type nextBoot) and takes three steps:
//
//  1. If there is a hazard, remove the fallback pins, because a later removal could undo a manual pin on the old kernel.
//  2. Correct the lasting pin.
//  3. Refuse the hazards that remain, unless the user has accepted them.

// SecureNextBoot performs the three steps, for a caller that knows the accepted problems by name. It returns
// module.Refusals for the hazards that remain.
func SecureNextBoot(ctx context.Context, conn transport.Conn, node string, accepted func(problem string) bool, log func(string)) error {
	return secureNextBoot(ctx, conn, node, func(p checks.Problem) bool { return accepted(p.Name()) }, log)
}

func secureNextBoot(ctx context.Context, conn transport.Conn, node string, accepted func(checks.Problem) bool, log func(string)) error {
	n, err := readNextBoot(ctx, conn, node)
	if err == nil && n.mustRemoveFallback() {
		log("ending the attempt to boot kernel " + n.pinned.New)
		n, err = n.removeFallback(ctx, conn)
	}
	if err == nil && n.mustPin() {
		log("making kernel " + n.WithCorrectedPin().IntendedKernel() + " the boot loader's default")
		n, err = n.writePin(ctx, conn)
	}
	if err != nil {
		return err
	}
	return asError(n.refusals(accepted))
}

// mustRemoveFallback reports whether step 1 has work.
func (n nextBoot) mustRemoveFallback() bool {
	return n.bootReadErr == nil && n.hasFallbackPins() && len(n.hazards()) > 0
}

// removeFallback performs step 1, and returns the new boot state. If the new kernel has failed, it is blocked.
func (n nextBoot) removeFallback(ctx context.Context, conn transport.Conn) (nextBoot, error) {
	end := fallback.UndoCommand(rejected.BlockKernelScript(n.Boot, n.pinned.Old, n.pinned.New))
	r, err := conn.Run(ctx, end)
	if err := cmp.Or(err, r.Err(end)); err != nil {
		return n, fmt.Errorf("%s: cannot remove the kernel pins: %w", n.node, err)
	}
	return readNextBoot(ctx, conn, n.node)
}

// mustPin reports whether step 2 has work: the blocked kernels call for a lasting pin that the node lacks, or the boot
// loader has lost a pin.
func (n nextBoot) mustPin() bool {
	corrected := n.WithCorrectedPin()
	if n.bootReadErr != nil || n.SamePinAndLoader(corrected) {
		return false
	}
	return corrected.HasLastingPin() || n.LoaderOutdated() // an update of the boot loader can drop a pin
}

// writePin performs step 2, and returns the new boot state.
func (n nextBoot) writePin(ctx context.Context, conn transport.Conn) (nextBoot, error) {
	records, err := rejections.Read(ctx, conn)
	if err == nil {
		err = records.Pin(ctx, records.Boot.WithCorrectedPin())
	}
	if err != nil {
		return n, fmt.Errorf("%s: %w", n.node, err)
	}
	return readNextBoot(ctx, conn, n.node)
}

// plan predicts the three steps for the module release. It returns the refusals of step 3, or else one change if step 1
// or 2 has work. decided has the problems that the user accepts in the task's arguments.
func (n nextBoot) plan(t module.Target, decided map[string]string) ([]module.Change, error) {
	policy := accept.PolicyOf(t).With(checks.Overrides{Decided: decided})
	n.warnOfUnverifiedPin(t)
	needsRepair := n.mustRemoveFallback() || n.mustPin()
	summary := "end the attempt to boot a new kernel on " + n.node
	afterPinning := n
	if n.mustPin() {
		afterPinning.Boot = n.WithCorrectedPin()
		summary = "make kernel " + afterPinning.IntendedKernel() + " the boot loader's default on " + n.node
	}
	if refusals := afterPinning.refuseCertainHazards(t, policy); len(refusals) > 0 {
		return nil, refusals
	}
	if !needsRepair {
		return nil, nil
	}
	return []module.Change{{
		ID: n.node + "/next-boot", Host: n.node, Action: module.Update, Summary: summary, Implied: true,
		Facts: []any{afterPinning.IntendedKernel()},
		Apply: func(ctx context.Context, t module.Target) error { return applyNextBootRepair(ctx, t, n.node, policy) },
	}}, nil
}

func (n nextBoot) warnOfUnverifiedPin(t module.Target) {
	hasOnlyLastingPin := n.HasLastingPin() && !n.hasFallbackPins()
	loaderUnreadable := len(n.Choices) == 0
	if hasOnlyLastingPin && loaderUnreadable {
		t.Warn(n.node, "the boot loader cannot be read, so the pin on kernel "+n.Pin+" is not verified")
	}
}

// refuseCertainHazards is step 3 in a plan. A plan cannot predict which hazards disappear with the fallback pins, so it
// refuses nothing while those pins have yet to be removed.
func (n nextBoot) refuseCertainHazards(t module.Target, policy checks.Policy) (refusals module.Refusals) {
	if n.mustRemoveFallback() {
		return nil
	}
	for _, h := range n.hazards() {
		refusals = append(refusals, accept.RefuseProblem(t, policy, h.problem, h.refusal)...)
	}
	return refusals
}

// applyNextBootRepair performs the three steps within a task.
func applyNextBootRepair(ctx context.Context, t module.Target, node string, policy checks.Policy) error {
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return err
	}
	accepted := func(p checks.Problem) bool {
		_, excused := policy.Excuses(p)
		return excused
	}
	return secureNextBoot(ctx, conn, node, accepted, func(text string) { t.Log(node, text) })
}

// restoreKernelPinScript replaces step 2 in the undo of a drain, which can only run shell commands. If the node has a
// lasting pin and no fallback pins (pinsFile), the script writes the pin to the boot loader again. That is enough,
// because this undo never follows an installation: only an earlier update of the boot loader can have dropped the pin.
const restoreKernelPinScript = `if [ -e ` + packages.LastingPinFile + ` ] && [ ! -e ` + pinsFile +
	` ] && [ -s /etc/kernel/proxmox-boot-uuids ]; then
	proxmox-boot-tool refresh >/dev/null 2>&1 ||
		echo "` + module.UndoCaveat + `proxmox-boot-tool refresh has failed, so the next boot may use a rejected kernel"
fi
`
