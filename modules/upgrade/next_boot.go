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

// A node can run well and still be unable to survive its next reboot: its boot loader may default to a kernel that was
// rolled back ("rejected"), that has failed to boot, or that lacks a driver. This file looks for such hazards before a
// drained node returns to service. It repairs pxrun's own kernel pins, and refuses any other hazard. The module release
// calls nextBoot.plan, and code outside a task calls SecureNextBoot.
//
// pxrun sets two kinds of pins. Fallback pins (the field pinned) try a new kernel for one boot. The lasting pin (Stays)
// keeps a node off a rejected kernel. Settled returns the boot state as it is once the lasting pin is correct.

// nextBoot is the boot state of a drained node. It decides whether the kernel of the next boot is safe enough for the
// node to return to service.
type nextBoot struct {
	start // the node's kernels and pins, and pxrun's note of its last reboot (sent)
	// drain is nil if the node is in service, or if its record is damaged.
	drain       *ledger
	recordErr   error         // why the drain record cannot be parsed
	answers     frame.Answers // the output of nextBootProbe
	bootReadErr error         // why that output cannot be parsed
}

// plan returns the repair of the next boot, or refuses a hazard that only the admin can remove.
func (n nextBoot) plan(t module.Target, decided map[string]string) ([]module.Change, error) {
	policy := accept.PolicyOf(t).With(checks.Overrides{Decided: decided})
	loaderUnreadable := len(n.Choices) == 0
	if n.Stays() && n.pinned == nil && loaderUnreadable {
		t.Warn(n.node, "the boot loader cannot be read, so the pin on kernel "+n.Pin+" is not verified")
	}
	summary := "end the attempt to boot a new kernel on " + n.node
	repairs := n.mustRemoveFallback() || n.mustPin()
	if n.mustPin() {
		n.Boot = n.Settled() // from here on, only the hazards that remain after the repair count
		summary = "make kernel " + n.Intended() + " the boot loader's default on " + n.node
	}
	var refusals module.Refusals
	if !n.mustRemoveFallback() { // otherwise Apply looks for hazards, once the fallback pins are gone
		for _, h := range n.hazards() {
			refusals = append(refusals, accept.RefuseProblem(t, policy, h.problem, h.refusal)...)
		}
	}
	if len(refusals) > 0 || !repairs {
		return nil, asError(refusals)
	}
	return []module.Change{{
		ID: n.node + "/next-boot", Host: n.node, Action: module.Update, Summary: summary, Implied: true,
		Facts: []any{n.Intended()},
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
		log("making kernel " + n.Settled().Intended() + " the boot loader's default")
		n, err = n.writePin(ctx, conn)
	}
	if err != nil {
		return err
	}
	return asError(n.refusals(accepted))
}

// bootHazard is a reason to expect that a node's next boot fails.
type bootHazard struct {
	problem checks.Problem
	refusal *module.Refusal
}

// rollbackRead prints a line if a rollback has begun to install packages since the node was drained.
var rollbackRead = frame.Read{Name: "rollback", Seconds: 5, Command: `sh -c 'for f in ` + packages.ArchiveDir +
	`/*/back; do if [ -e "$f" ] && [ ! ` + baselineFile + ` -nt "$f" ]; then echo begun; fi; done'`}

var nextBootProbe = sync.OnceValue(func() transport.Command {
	return transport.Command{
		Script: "[ -e " + ledgerFile + " ] || exit 0\n" +
			frame.Script(slices.Concat(packages.QuickBootReads(), boot.DriverReads(), []frame.Read{rollbackRead})...),
		Timeout: 4 * time.Minute,
	}
})

// restorePinScript restores pxrun's kernel pin in the automatic revert of a drain, which can only run shell commands.
// That revert never follows an installation, so only an earlier update of the boot loader can have dropped the pin.
const restorePinScript = `if [ -e ` + packages.StayFile + ` ] && [ ! -e ` + pinsFile + ` ] && [ -s /etc/kernel/proxmox-boot-uuids ]; then
	proxmox-boot-tool refresh >/dev/null 2>&1 ||
		echo "` + module.UndoCaveat + `proxmox-boot-tool refresh has failed, so the next boot may use a rejected kernel"
fi
`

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
	if n.answers, n.bootReadErr = frame.Split(bootState); n.bootReadErr == nil {
		n.Boot, n.bootReadErr = packages.ParseBoot(n.answers)
	}
	return n, nil
}

// readForRelease returns only the drain record if the node is in service, or if earlier tasks will change its next boot.
func readForRelease(ctx context.Context, t module.Target, node string) (nextBoot, error) {
	if !module.Performing(t) {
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

func (n nextBoot) gate() string { return "return " + n.node + " to service" }

// hazards returns the reasons to expect that the node's next boot fails.
func (n nextBoot) hazards() []bootHazard {
	if n.bootReadErr != nil {
		return []bootHazard{n.unreadable(n.bootReadErr)}
	}
	if n.pinned != nil && !n.fellBack() { // removing the fallback pins makes the new kernel the default
		n.OneShotPin = n.pinned.New
	}
	problem := checks.Problem{Check: "rejected", Node: n.node}
	if bad := n.RejectedNext(); bad != "" {
		return []bootHazard{{problem, rejected.BootRefusal(n.node, n.gate(), n.Boot, bad)}}
	}
	if n.halfRolledBack() {
		refusal := rejected.BootRefusal(n.node, n.gate(), n.Boot, n.Running)
		refusal.Fix = "finish the rollback: pxrun apply rollback"
		return []bootHazard{{problem, refusal}}
	}
	return n.otherKernelHazards()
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

// failedToBoot reports whether the node was rebooted into a kernel during this drain, and runs another one.
func (n nextBoot) failedToBoot(kernel string) bool {
	rebooted := n.sent != nil && n.sent.BootID != n.BootID
	if !rebooted || n.sent.Expect != kernel {
		return false
	}
	return n.drainedBy(n.sent.Run) && n.Selects(kernel) // the boot loader is known to choose that kernel
}

// halfRolledBack reports whether a rollback has rejected the running kernel, and stopped before it pinned the old one.
func (n nextBoot) halfRolledBack() bool {
	running := packages.RejectKernel("", n.Running) // only builds the key to look the kernel up
	rejection, found := n.Rejected.Find(running.Package, running.Version)
	begun := bytes.Contains(n.answers.Text(rollbackRead.Name), []byte("begun"))
	return found && begun && n.drainedBy(rejection.Run) && slices.Contains(n.MayBoot(), n.Running)
}

func (n nextBoot) drainedBy(run string) bool {
	return n.drain != nil && (run == n.drain.Run || slices.Contains(n.drain.Runs, run))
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
		Host: n.node, Gate: n.gate(), Saw: saw, Want: "a working kernel for the next boot",
		Look: "uname -r; proxmox-boot-tool kernel list", Fix: fix,
	}}
}

func (n nextBoot) refusals(accepted func(checks.Problem) bool) (all module.Refusals) {
	for _, h := range n.hazards() {
		if !accepted(h.problem) {
			all = append(all, accept.Named(h.refusal, h.problem))
		}
	}
	return all
}

// mustRemoveFallback reports whether the node has a hazard and still has fallback kernel pins, which would undo the
// hazard's remedy.
func (n nextBoot) mustRemoveFallback() bool {
	return n.bootReadErr == nil && n.pinned != nil && len(n.hazards()) > 0
}

// mustPin reports whether a pin that is already decided is missing from the node or its boot loader.
func (n nextBoot) mustPin() bool {
	settled := n.Settled()
	if n.bootReadErr != nil || n.SamePin(settled) {
		return false
	}
	needsLastingPin := settled.Stays()
	return needsLastingPin || n.LoaderOutdated() // an update of the boot loader can drop a pin
}

func (n nextBoot) removeFallback(ctx context.Context, conn transport.Conn) (nextBoot, error) {
	end := fallback.Undo(rejected.KernelScript(n.Boot, n.pinned.Old, n.pinned.New))
	r, err := conn.Run(ctx, end)
	if err := cmp.Or(err, r.Err(end)); err != nil {
		return n, fmt.Errorf("%s: cannot remove the kernel pins: %w", n.node, err)
	}
	return readNextBoot(ctx, conn, n.node)
}

func (n nextBoot) writePin(ctx context.Context, conn transport.Conn) (nextBoot, error) {
	records, err := rejections.Read(ctx, conn)
	if err == nil {
		err = records.Pin(ctx, records.Boot.Settled())
	}
	if err != nil {
		return n, fmt.Errorf("%s: %w", n.node, err)
	}
	return readNextBoot(ctx, conn, n.node)
}
