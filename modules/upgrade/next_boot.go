package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/fallback"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rejections"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// A node can run well and still be unable to survive its next reboot. For example, kernel 6.14 was rolled back and the
// node runs 6.8, but its boot loader still defaults to 6.14. That is a "hazard".
//
// pxrun controls the boot loader with two kinds of kernel pins. The temporary "fallback pins" try a new kernel for one
// boot, and select the old kernel for later boots. The "lasting pin" keeps a node off a kernel that was rolled back.
// Before a drained node returns to service, pxrun reads its boot state (type nextBoot) and takes three steps:
//
//  1. If there is a hazard, remove the fallback pins, because a later removal could undo a manual pin on the old kernel.
//  2. Correct the lasting pin.
//  3. Refuse the hazards that remain, unless the user has accepted them.
//
// Only the first kind of hazard that applies is reported:
//
//  1. The boot state cannot be read.
//  2. The next boot uses a "rejected" kernel: one that was rolled back.
//  3. A rollback of the running kernel has stopped halfway.
//  4. The next boot may use another kernel than the running one, which lacks a driver or has already failed to boot.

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
// or 2 has work.
func (n nextBoot) plan(t module.Target) ([]module.Change, error) {
	policy := accept.PolicyOf(t)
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

// nextBoot is the boot state of a drained node.
type nextBoot struct {
	start // the node's kernels (Boot), its fallback pins (pinned), and pxrun's last reboot request (sent)
	// drain is nil if the node is in service, or if its record is damaged.
	drain       *ledger
	recordErr   error         // why the drain record cannot be parsed
	answers     frame.Answers // the output of nextBootProbe
	bootReadErr error         // why that output cannot be parsed
}

// readForRelease calls readNextBoot for the module release. During a plan, it reads only the drain record if the node is
// in service, or if earlier tasks will change its next boot anyway.
func readForRelease(ctx context.Context, t module.Target, node string) (nextBoot, error) {
	if !t.Performing() {
		l, err := readLedger(ctx, t, node)
		if l == nil || forecast.Of(t).On(node).Will(forecast.Upgrades|forecast.Reboots|forecast.RepairsBoot) {
			return nextBoot{drain: l}, err
		}
	}
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return nextBoot{}, fmt.Errorf("%s: cannot read %s: %w", node, ledgerFile, err)
	}
	n, err := readNextBoot(ctx, conn, node)
	return n, cmp.Or(err, n.recordErr)
}

// readNextBoot reads the drain record and the next boot in one round trip.
func readNextBoot(ctx context.Context, conn transport.Conn, node string) (n nextBoot, _ error) {
	results, err := conn.Batch(ctx, []transport.Command{ledgerProbe, nextBootProbe(), notesProbe})
	if err != nil {
		return n, fmt.Errorf("%s: cannot read %s: %w", node, ledgerFile, err)
	}
	record, bootState, notes := results[0], results[1], results[2]
	n.drain, _, n.recordErr = parseLedgers(node, record)
	if inService := n.drain == nil && n.recordErr == nil; inService {
		return n, nil
	}
	n.node = node
	n.sent, n.pinned = parseNotes(notes.Out())
	if n.answers, n.bootReadErr = frame.Split(bootState, nextBootProbe()); n.bootReadErr == nil {
		n.Boot, n.bootReadErr = packages.ParseBoot(n.answers)
	}
	return n, nil
}

var nextBootProbe = sync.OnceValue(func() transport.Command {
	probe := frame.Command(4*time.Minute, slices.Concat(packages.QuickBootReads(), boot.DriverReads(), []frame.Read{rollbackRead})...)
	probe.Script = "[ -e " + ledgerFile + " ] || exit 0\n" + probe.Script
	return probe
})

// rollbackRead prints "begun" if a rollback has begun to install packages since the node was drained. It compares the
// times of two files: a rollback touches "back" in the package archive, and a drain writes baselineFile.
var rollbackRead = frame.Read{Name: "rollback", Seconds: 5, Command: `sh -c 'for f in ` + packages.ArchiveDir +
	`/*/back; do if [ -e "$f" ] && [ ! ` + baselineFile + ` -nt "$f" ]; then echo begun; fi; done'`}

// rollbackHasBegun returns the answer of rollbackRead.
func (n nextBoot) rollbackHasBegun() bool {
	return bytes.Contains(n.answers.Text(rollbackRead.Name), []byte("begun"))
}

// bootHazard is a reason to expect that a node's next boot fails.
type bootHazard struct {
	problem checks.Problem
	refusal *module.Refusal
}

// hazards returns the reasons to expect that the node's next boot fails.
func (n nextBoot) hazards() []bootHazard {
	if n.bootReadErr != nil {
		return []bootHazard{n.unreadable(n.bootReadErr)}
	}
	// Fallback pins select a new kernel for one boot, and the old kernel for later boots. Unless the new kernel has
	// failed, it becomes the default once they are removed. To judge that case, pretend that the next boot is pinned
	// to the new kernel (OneShotPin). n is a copy.
	if n.hasFallbackPins() && !n.fellBack() {
		n.OneShotPin = n.pinned.New
	}
	problem := checks.Problem{Check: "rejected", Node: n.node}
	if bad := n.RejectedNext(); bad != "" {
		return []bootHazard{{problem, rejected.BootRefusal(n.node, n.heading(), n.Boot, bad)}}
	}
	if n.halfRolledBack() {
		refusal := rejected.BootRefusal(n.node, n.heading(), n.Boot, n.Running)
		refusal.Fix = "finish the rollback: pxrun apply rollback"
		return []bootHazard{{problem, refusal}}
	}
	return n.otherKernelHazards()
}

// halfRolledBack reports whether a rollback has rejected the running kernel, and stopped before it pinned the old one.
func (n nextBoot) halfRolledBack() bool {
	running := packages.RejectKernel("", n.Running) // only builds the key to look the kernel up
	rejection, found := n.Rejected.Find(running.Package, running.Version)
	return found && n.rollbackHasBegun() && n.drain.DrainedBy(rejection.Run) && slices.Contains(n.MayBoot(), n.Running)
}

// otherKernelHazards checks each installed kernel that the next boot may use instead of the running one. Such a kernel
// must have the node's drivers, and must not have failed to boot.
func (n nextBoot) otherKernelHazards() (all []bootHazard) {
	for _, kernel := range n.MayBoot() {
		if kernel == n.Running || !slices.Contains(n.Kernels, kernel) {
			continue
		}
		findings, err := boot.MissingDrivers(n.answers, n.Running, kernel)
		if err != nil {
			return []bootHazard{n.unreadable(err)}
		}
		if n.failedToBoot(kernel) {
			findings = append(findings, major.Finding{
				Name: "kernel:failed", Kind: major.Decision,
				Text:   "the node booted " + n.Running + " instead of kernel " + kernel,
				Advice: "fix the cause and reboot the drained node",
			})
		}
		for _, f := range findings {
			all = append(all, n.hazard(f, f.Text+", which the next boot uses", f.Remedy()+"; or "+n.howToAvoid(kernel)))
		}
	}
	return all
}

// failedToBoot reports whether this drain has tried to reboot the node into a kernel. It is called only for kernels
// that are not running, so such an attempt has failed.
func (n nextBoot) failedToBoot(kernel string) bool {
	request := n.sent // pxrun's note of the last reboot that it requested
	rebooted := request != nil && request.BootID != n.BootID
	if !rebooted || request.Expect != kernel {
		return false
	}
	return n.drain.DrainedBy(request.Run) && n.Selects(kernel) // the boot loader is known to choose that kernel
}

// howToAvoid returns the advice that keeps the node from booting the given kernel.
func (n nextBoot) howToAvoid(kernel string) string {
	commands := "proxmox-boot-tool kernel pin " + n.Running + " && proxmox-boot-tool refresh"
	if n.OneShotPin != "" {
		commands = "proxmox-boot-tool kernel unpin --next-boot && " + commands
	}
	if choice, overridden := n.Overriding(kernel); overridden {
		commands = choice.Fix + "; " + commands
	}
	return "keep the running kernel: " + commands
}

func (n nextBoot) unreadable(err error) bootHazard {
	return n.hazard(major.Finding{Name: "boot:unreadable", Kind: major.Decision}, err.Error(), "fix the cause and try again")
}

func (n nextBoot) hazard(f major.Finding, saw, fix string) bootHazard {
	return bootHazard{boot.Problem(n.node, f), &module.Refusal{
		Host: n.node, Gate: n.heading(), Saw: saw, Want: "a working kernel for the next boot",
		Look: "uname -r; proxmox-boot-tool kernel list", Fix: fix,
	}}
}

func (n nextBoot) heading() string { return "return " + n.node + " to service" }

func (n nextBoot) refusals(accepted func(checks.Problem) bool) (all module.Refusals) {
	for _, h := range n.hazards() {
		if !accepted(h.problem) {
			all = append(all, accept.Named(h.refusal, h.problem))
		}
	}
	return all
}
