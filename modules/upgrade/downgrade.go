package upgrade

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// The module downgrade rolls back a host's upgrade. It needs no repository, because each upgrade first archives the old
// package versions on the host (package pkgarchive).
//
// This file computes what must be installed and removed, and plans the change. downgrade_apply.go performs it.

//go:embed downgrade.md
var downgradeDoc string

type downgradeArgs struct {
	Run         string   `hcl:"run,optional" doc:"The run to roll back, with all later upgrades (default: the last upgrade)."`
	KernelOnly  bool     `hcl:"kernel_only,optional" doc:"Roll back only the kernel."`
	Packages    []string `hcl:"packages,optional" doc:"Roll back only these packages and those whose versions must match them." example:"[\"pve-qemu-kvm\"]"`
	UnreadPools bool     `hcl:"allow_unread_pools,optional" doc:"Continue even if the ZFS pools' features are unreadable."`
}

// Traits implements traits.Declarer.
func (*downgradeArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Effects: forecast.Installs | forecast.Upgrades}
}

// Validate checks names.
func (a *downgradeArgs) Validate() error {
	var errs []error
	for i, word := range a.Packages {
		if name, _, _ := strings.Cut(word, ":"); !debianName.MatchString(name) {
			err := fmt.Errorf("%q is not a valid Debian package name", word)
			errs = append(errs, schema.At(fmt.Sprintf("packages[%d]", i), err))
		}
	}
	if a.KernelOnly && len(a.Packages) > 0 {
		err := errors.New("cannot be combined with the \"packages\" argument: add the kernel package to that list instead")
		errs = append(errs, schema.At("kernel_only", err))
	}
	return errors.Join(errs...)
}

func downgrade() module.Module {
	return module.Define(module.Spec{
		Name: "downgrade", Summary: "Roll back a host's package upgrade, without needing a repository", Doc: downgradeDoc,
		Risk:    module.RiskDisruptive,
		Purpose: module.Procedure,
	}, module.Funcs[downgradeArgs, struct{}]{
		Probes: func(t module.Target, _ downgradeArgs) []module.Probe {
			return append(packageProbes(t), module.Probe{Host: t.Host().Name, Command: pkgarchive.FullProbe()})
		},
		Plan: planDowngrade,
	})
}

// rollbackIntent identifies the requested rollback. A later task uses it to see that the same rollback is already
// planned.
type rollbackIntent string

func (a downgradeArgs) intent() rollbackIntent {
	return rollbackIntent(fmt.Sprint(a.Run, a.KernelOnly, a.Packages))
}

// planDowngrade has three cases:
//
//  1. Nothing is left to roll back, or an earlier task plans the same rollback. Only predictKernelRemoval may add a change.
//  2. An installation is still running on the host. The change is a forecast, and the packages are not checked yet.
//  3. Otherwise the rollback is checked, and planned with its exact packages.
func planDowngrade(ctx context.Context, t module.Target, a downgradeArgs) ([]module.Change, error) {
	host := t.Host().Name
	// By default, the last upgrade is rolled back. A run that reverts its own upgrade must not rely on that: if it has
	// installed nothing, the last upgrade is an earlier, good one.
	if t.Upgrade().RollsItselfBack() {
		a.Run = t.Run()
	}
	plan, err := a.readRollback(ctx, t)
	if err != nil {
		return nil, err
	}
	earlierTaskIntent, _ := forecast.Last[rollbackIntent](forecast.Of(t).On(host))
	job, jobRunning := plan.state.Running(Job) // Job names the detached apt process
	nothingToDo := plan.IsEmpty() && len(plan.Objections) == 0 && !jobRunning
	if nothingToDo || earlierTaskIntent == a.intent() {
		return a.predictKernelRemoval(t, plan), nil
	}
	if !jobRunning {
		if err := plan.check(ctx, t); err != nil {
			return nil, err
		}
		if refusals := plan.refuseMisreadStorages(ctx, t); len(refusals) > 0 {
			return nil, refusals
		}
		if refusals := (upgradeArgs{}).refuseQDeviceStop(ctx, t, rollbackGate, plan.Packages); len(refusals) > 0 {
			return nil, refusals
		}
	}
	if refusals := together(t, host); len(refusals) > 0 { // several nodes must not install at once
		return nil, refusals
	}
	c := a.change(host, plan.Packages)
	plan.describe(&c)
	demand := plan.demand(ctx, t) // tells the other tasks whether the rollback needs a drain or a reboot
	demand.Unsure = jobRunning
	forecast.Add(&c, demand)
	if jobRunning {
		c.Predicted = "the installation started by run " + job.Run + " is still running"
	}
	return []module.Change{c}, nil
}

// removedAfterReboot is the reason why a kernel's removal is a forecast although its packages are known.
const removedAfterReboot = "the kernel is removed after the reboot"

// predictKernelRemoval returns the forecast that the running kernel is removed after a planned reboot.
func (a downgradeArgs) predictKernelRemoval(t module.Target, b rollback) []module.Change {
	runningKernelPackages := b.RemoveAfterReboot // they cannot be removed while the kernel runs
	if len(runningKernelPackages) == 0 || !planned(t, forecast.Reboots) {
		return nil
	}
	c := a.change(t.Host().Name, packages.Simulation{Removes: runningKernelPackages})
	c.Summary = "remove kernel " + b.state.Boot.Running
	c.Predicted = removedAfterReboot
	c.Code = reasons.AfterReboot
	forecast.Add(&c, packages.Demand{}) // the removal needs neither a drain nor another reboot
	return []module.Change{c}
}

// change returns the change that installs and removes the packages in back.
func (a downgradeArgs) change(host string, back packages.Simulation) module.Change {
	before, after := versions(back)
	return module.Change{
		ID: host + "/" + Job, Host: host, Action: module.Update, Risk: module.RiskDisruptive,
		Before: before, After: after,
		Varies: true,                                         // the list of packages may differ in the next plan
		Intent: forecast.Several{arriving(back), a.intent()}, // for the plans of later tasks
		Impact: module.Impact{Packages: packageVersions(back)},
		Undoes: []string{host + "/pin"}, // cancels the pending undo of a kernel pin
		Apply:  a.apply,
	}
}

// describe sets the summary, the effects and the warnings that the plan shows for the rollback.
func (plan rollback) describe(c *module.Change) {
	var parts []string
	if n := len(plan.Packages.Installs); n > 0 {
		parts = append(parts, "restore "+packages.Count(n))
	}
	if n := len(plan.Packages.Removes); n > 0 {
		parts = append(parts, "remove "+packages.Count(n))
	}
	if m, ok := plan.Packages.Find("pve-manager"); ok && m.From != m.To {
		parts = append(parts, fmt.Sprintf("pve-manager %s to %s", m.From, m.To))
	}
	if plan.Kernel != "" {
		parts = append(parts, "boot kernel "+plan.Kernel)
	}
	c.Summary = "roll back the upgrade"
	if runs := lists.Without(plan.Runs(), ""); len(runs) > 0 {
		c.Summary += " of run " + strings.Join(runs, " and of the later run ")
	}
	if len(parts) > 0 {
		c.Summary += ": " + strings.Join(parts, ", ")
	}
	for _, touch := range plan.Packages.Touches() { // the parts of the node that the packages affect
		if touch.Disruptive {
			c.Impact.Effects = append(c.Impact.Effects, touch.Text)
		}
	}
	if _, found := plan.Packages.Find("pve-qemu-kvm"); found {
		c.Impact.Effects = append(c.Impact.Effects, "running VMs keep the newer QEMU until they are migrated or restarted")
	}
	if plan.dropsUIDs() {
		c.Impact.Effects = append(c.Impact.Effects, "the node's guests lose their uid, which the older version cannot read")
	}
	c.Impact.Warnings = lists.Map(plan.Stay.Texts(), func(text string) string { return "not rolled back: " + text })
}

const rollbackGate = "roll back the upgrade"

// rollback is the rollback plan of one host, with the inputs from which the plan was computed.
type rollback struct {
	pkgarchive.Plan
	state            packages.State
	archivedVersions pkgarchive.Host
	records          []pkgarchive.Record
	request          pkgarchive.Request
}

// readRollback reads the host's packages and archives, and computes the rollback that the arguments request.
func (a downgradeArgs) readRollback(ctx context.Context, t module.Target) (plan rollback, err error) {
	if plan.state, err = readPackages(ctx, t); err != nil {
		return plan, err
	}
	if plan.archivedVersions, err = readRollbackArchive(ctx, t, t.Host().Name, pkgarchive.FullProbe()); err != nil {
		return plan, err
	}
	if plan.records, err = a.findUpgrades(ctx, t, plan.archivedVersions); err != nil {
		return plan, err
	}
	plan.request = pkgarchive.Request{KernelOnly: a.KernelOnly, Packages: a.Packages, UnreadPools: a.UnreadPools}
	plan.Plan = plan.archivedVersions.Plan(plan.state, plan.records, plan.request)
	return plan, nil
}

// findUpgrades returns the records of the host's upgrades that must be rolled back. The default is the cluster's last
// upgrade, which may not have reached this host. The other nodes are therefore read too, unless the host's own records
// contain the requested run.
func (a downgradeArgs) findUpgrades(ctx context.Context, t module.Target, own pkgarchive.Host) ([]pkgarchive.Record, error) {
	onlyThisHost := []pkgarchive.Host{own}
	if a.Run != "" && len(pkgarchive.UnknownRunOrPackages(onlyThisHost, a.Run, a.Packages)) == 0 {
		return own.Find(onlyThisHost, a.Run), nil
	}
	cluster, err := a.readCluster(ctx, t, own)
	if err != nil {
		return nil, err
	}
	if rs := refused(t.Host().Name, rollbackGate, pkgarchive.UnknownRunOrPackages(cluster, a.Run, a.Packages)); len(rs) > 0 {
		return nil, rs
	}
	return own.Find(cluster, a.Run), nil
}

// readCluster reads the upgrade history of every node. It skips an unreachable node only if that node is allowed to be
// down, or if the argument "run" names the upgrade.
func (a downgradeArgs) readCluster(ctx context.Context, t module.Target, own pkgarchive.Host) ([]pkgarchive.Host, error) {
	host := t.Host().Name
	if t.Cluster() == nil || !slices.Contains(t.Cluster().Nodes, host) {
		return []pkgarchive.Host{own}, nil
	}
	outOfService := t.Block().Out()
	policy := accept.PolicyOf(t)
	read := func(node *string) (pkgarchive.Host, error) {
		if *node == host {
			return own, nil
		}
		h, err := readRollbackArchive(ctx, t, *node, pkgarchive.Probe())
		if err == nil || a.Run != "" || slices.Contains(outOfService, *node) {
			return h, nil
		}
		refusals := accept.RefuseProblem(t, policy, pve.UnreachableProblem(*node), &module.Refusal{
			Host: host, Gate: rollbackGate, Saw: fmt.Sprintf("cannot read the upgrade history of %s: %v", *node, err),
			Want: "the upgrade history of every node", Look: "pxrun runs", Fix: "set the \"run\" argument to the upgrade's run ID",
		})
		if len(refusals) > 0 {
			return h, refusals[0]
		}
		return h, nil
	}
	return iter.Mapper[string, pkgarchive.Host]{MaxGoroutines: 64}.MapErr(offline.Without(t, t.Cluster().Nodes), read)
}

// check refuses the rollback if its plan has objections, if a package archive is damaged, or if apt would deviate from
// the plan. Each of these would leave the node half installed, or unable to boot.
func (plan rollback) check(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	r, err := members.Exec(ctx, t, host, plan.ListDamagedCommand())
	if err != nil {
		return err
	}
	// Plan again without the damaged archives, to learn whether the rollback needs them.
	plan.request.Damaged = strings.Fields(r.Out())
	if rs := refused(host, rollbackGate, plan.archivedVersions.Plan(plan.state, plan.records, plan.request).Objections); len(rs) > 0 {
		return rs
	}
	args, possible := plan.SimulationArgs()
	if !possible { // no package changes, or one is half installed, which apt cannot simulate
		return nil
	}
	c := apt.Get(args...)
	c.Timeout = 5 * time.Minute
	if r, err = members.Try(ctx, t, host, c); err != nil {
		return err
	}
	sim, err := packages.ParseSimulation(r.Out())
	if extra := plan.Unplanned(sim); len(extra) > 0 {
		err = fmt.Errorf("apt would also remove %s", strings.Join(extra, ", "))
	}
	if err := cmp.Or(apt.Error(r, c), err); err != nil {
		return module.Refusals{{
			Host: host, Gate: rollbackGate, Saw: err.Error(), Want: "old versions that are compatible with the other packages",
			Look: "apt-get check", Fix: "remove the conflicting package, or limit the rollback with the \"packages\" argument",
		}}
	}
	return nil
}
