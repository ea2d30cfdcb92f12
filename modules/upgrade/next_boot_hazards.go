package upgrade

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// Before a drained node returns to service, pxrun checks that it would survive its next reboot. This file finds the
// hazards in the node's boot state (type nextBoot). Only the first kind that applies is reported:
//
//  1. The boot state cannot be read.
//  2. The next boot uses a "rejected" kernel: one that was rolled back.
//  3. A rollback of the running kernel has stopped halfway.
//  4. The next boot may use another kernel than the running one, which lacks a driver or has already failed to boot.
//
// Each hazard has a problem, by whose name the user can accept it, and the refusal to show otherwise. Boot checks share
// the type major.Finding with the checks of a major upgrade.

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
	return found && n.rollbackHasBegun() && n.drainedBy(rejection.Run) && slices.Contains(n.MayBoot(), n.Running)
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
	return n.drainedBy(request.Run) && n.Selects(kernel) // the boot loader is known to choose that kernel
}

// drainedBy reports whether a run owns the node's present drain (Run), or has taken part in it before (Runs).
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
