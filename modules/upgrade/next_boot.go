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

// A node can run well and still be unable to survive its next reboot, because its boot loader defaults to a bad kernel.
// That is a "hazard" (next_boot_hazards.go). Before a drained node returns to service, pxrun takes three steps:
//
//  1. If there is a hazard, remove the fallback pins, with which a reboot has tried a new kernel for one boot.
//  2. Correct the lasting pin, which keeps the node off a kernel that was rolled back.
//  3. Refuse the hazards that remain, unless the user has accepted them.
//
// secureNextBoot performs the steps, and plan predicts them for the module release. A nextBoot is the node's boot
// state, and WithCorrectedPin returns that state as it will be after step 2.

// plan returns the repair of the next boot, or refuses a hazard that only the admin can remove. decided has the user's
// decisions about known problems.
func (n nextBoot) plan(t module.Target, decided map[string]string) ([]module.Change, error) {
	policy := accept.PolicyOf(t).With(checks.Overrides{Decided: decided})
	n.warnOfUnverifiedPin(t)
	needsRepair := n.mustRemoveFallback() || n.mustPin()
	summary := "end the attempt to boot a new kernel on " + n.node
	repaired := n
	if n.mustPin() {
		repaired.Boot = n.WithCorrectedPin()
		summary = "make kernel " + repaired.IntendedKernel() + " the boot loader's default on " + n.node
	}
	var refusals module.Refusals
	// If a hazard outlasts step 2, step 1 may still remove it. That cannot be predicted, so step 3 is then left to Apply.
	if !repaired.mustRemoveFallback() {
		for _, h := range repaired.hazards() {
			refusals = append(refusals, accept.RefuseProblem(t, policy, h.problem, h.refusal)...)
		}
	}
	if len(refusals) > 0 || !needsRepair {
		return nil, asError(refusals)
	}
	return []module.Change{{
		ID: n.node + "/next-boot", Host: n.node, Action: module.Update, Summary: summary, Implied: true,
		Facts: []any{repaired.IntendedKernel()},
		Apply: func(ctx context.Context, t module.Target) error {
			conn, err := t.Conn(ctx, n.node)
			if err != nil {
				return err
			}
			accepted := func(p checks.Problem) bool {
				_, excused := policy.Excuses(p)
				return excused
			}
			return secureNextBoot(ctx, conn, n.node, accepted, func(text string) { t.Log(n.node, text) })
		},
	}}, nil
}

func (n nextBoot) warnOfUnverifiedPin(t module.Target) {
	hasOnlyLastingPin := n.HasLastingPin() && !n.hasFallbackPins()
	loaderUnreadable := len(n.Choices) == 0
	if hasOnlyLastingPin && loaderUnreadable {
		t.Warn(n.node, "the boot loader cannot be read, so the pin on kernel "+n.Pin+" is not verified")
	}
}

// SecureNextBoot repairs the kernel pin of a drained node. It returns module.Refusals if the next boot still uses a
// kernel that is known to be bad.
func SecureNextBoot(ctx context.Context, conn transport.Conn, node string, accepted func(problem string) bool, log func(string)) error {
	return secureNextBoot(ctx, conn, node, func(p checks.Problem) bool { return accepted(p.Name()) }, log)
}

// secureNextBoot removes the fallback pins, corrects the lasting pin, and refuses the remaining hazards. Each repair
// reads the node again, so that the next step sees its result.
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

// restoreKernelPinScript restores pxrun's kernel pin in the automatic revert of a drain, which can only run shell commands.
// That revert never follows an installation, so only an earlier update of the boot loader can have dropped the pin.
// The script does nothing while fallback pins exist, which pinsFile records.
const restoreKernelPinScript = `if [ -e ` + packages.LastingPinFile + ` ] && [ ! -e ` + pinsFile +
	` ] && [ -s /etc/kernel/proxmox-boot-uuids ]; then
	proxmox-boot-tool refresh >/dev/null 2>&1 ||
		echo "` + module.UndoCaveat + `proxmox-boot-tool refresh has failed, so the next boot may use a rejected kernel"
fi
`

// mustRemoveFallback reports whether the node has a hazard and still has fallback kernel pins, which would undo the
// hazard's remedy.
func (n nextBoot) mustRemoveFallback() bool {
	return n.bootReadErr == nil && n.hasFallbackPins() && len(n.hazards()) > 0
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

func (n nextBoot) removeFallback(ctx context.Context, conn transport.Conn) (nextBoot, error) {
	end := fallback.UndoCommand(rejected.BlockKernelScript(n.Boot, n.pinned.Old, n.pinned.New))
	r, err := conn.Run(ctx, end)
	if err := cmp.Or(err, r.Err(end)); err != nil {
		return n, fmt.Errorf("%s: cannot remove the kernel pins: %w", n.node, err)
	}
	return readNextBoot(ctx, conn, n.node)
}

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
