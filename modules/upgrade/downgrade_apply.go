package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// Suppose that an upgrade has broken a node, and the user rolls it back. This file performs that rollback in four steps:
//
//  1. Read what must be rolled back, and check that the cluster can tolerate the installation.
//  2. Record the bad versions as rejected, so that the next upgrade leaves them out, and install the old ones.
//  3. Bring the node's services back, including pmxcfs, the file system of /etc/pve.
//  4. Choose the kernel of the next boot.
//
// module.Untouched marks an error that occurred before any package changed, so that the node can return to service.
//
// The journal records when an installation or a rollback begins. Package rollbacks derives the advice after a failure from
// that.

func (a downgradeArgs) apply(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	plan, err := a.prepare(ctx, t)
	if err != nil {
		return err
	}
	// Remove the upgrade's boot fallback, if any, which tries the new kernel once and then boots the old one.
	if err := removeLeftoverFallback(ctx, t, host); err != nil {
		return err
	}
	pmxcfsWasWritable, err := plan.readPmxcfsAndForgetReboot(ctx, t)
	if err != nil {
		return module.Untouched(err)
	}

	// Step 2: the packages. remaining is the part of the rollback that is left afterwards.
	remaining := plan
	if !plan.IsEmpty() {
		plan.recordRestoring(t) // The journal notes which upgrades are rolled back.
		if err := rejected.Record(ctx, t, host, plan.Rejected()); err != nil {
			return module.Untouched(err)
		}
		if plan.dropsUIDs() && pmxcfsWasWritable {
			if err := moves.RemoveUIDs(ctx, t, host); err != nil {
				return module.Untouched(err)
			}
		}
		if remaining, err = plan.install(ctx, t); err != nil {
			return err
		}
	}

	// Step 3: the services. backAgain waits until pmxcfs is writable, if it was before.
	startDaemons(ctx, t, host)
	if err := backAgain(ctx, t, pmxcfsWasWritable); err != nil {
		return err
	}
	if plan.dropsUIDs() { // A guest may have got one during the installation.
		if err := moves.RemoveUIDs(ctx, t, host); err != nil {
			t.Warn(host, err.Error())
		}
	}

	// Step 4: the kernel.
	if goodKernel := remaining.Kernel; goodKernel != "" {
		return rejected.BlockKernelsAndPin(ctx, t, host, goodKernel, remaining.BadKernel)
	}
	return rejected.UpdatePins(ctx, t, host) // This only brings apt and the boot loader in line with the blocked versions.
}

// prepare is step 1. If an installation is still running, it waits for that and then reads the node again.
func (a downgradeArgs) prepare(ctx context.Context, t module.Target) (rollback, error) {
	plan, err := a.readRollback(ctx, t)
	if err != nil {
		return plan, module.Untouched(err)
	}
	if _, running := plan.state.Running(packages.UpgradeJob); running {
		// followJob attaches to the running job, so the command is only a placeholder.
		if _, err := followJob(ctx, t, transport.Command{Argv: []string{"true"}}); err != nil {
			return plan, err
		}
		if plan, err = a.readRollback(ctx, t); err != nil {
			return plan, err
		}
		if err := plan.check(ctx, t); err != nil {
			return plan, err
		}
	}
	if len(plan.Packages.Installs) == 0 { // nothing restarts
		return plan, nil
	}
	// Reuse the upgrade's gates, by presenting the rollback's packages to them as a pending upgrade.
	asUpgrade := plan.state
	asUpgrade.Upgrade = plan.Packages
	if err := checkClusterGates(ctx, t, rollbackGate, asUpgrade); err != nil {
		return plan, module.Untouched(err)
	}
	return plan, nil
}

// readPmxcfsAndForgetReboot reports whether pmxcfs is writable.
//
// If this run has rebooted the node, a note on the node says so. A rollback that installs packages or switches the kernel may
// need another reboot, so it deletes the note. Any other rollback keeps it, or the run's own reboot would count as an
// incident.
func (plan rollback) readPmxcfsAndForgetReboot(ctx context.Context, t module.Target) (writable bool, _ error) {
	switchesKernel := plan.Kernel != "" && plan.Kernel != plan.state.Boot.Running
	if !switchesKernel && len(plan.Packages.Installs) == 0 {
		return pmxcfsWritable(ctx, t)
	}
	return beforeInstall(ctx, t, plan.state) // This checks pmxcfs and deletes the note.
}

// install runs apt in a background job. It then plans the rollback again from the node's new state, and returns what remains.
func (plan rollback) install(ctx context.Context, t module.Target) (rollback, error) {
	host := t.Host().Name
	command := plan.RestoreCommand()
	const noCleanup = "true" // the shell command that follows a success
	command.Script = loggedScript("take an upgrade back", "(\n"+command.Script+")", noCleanup)
	command.Env = apt.Get().Env
	result, err := followJob(ctx, t, command)
	if err != nil {
		return plan, err
	}
	remaining := plan
	if remaining.state, err = readPackages(ctx, t); err != nil {
		return plan, err
	}
	if remaining.archivedVersions, err = readRollbackArchive(ctx, t, host, pkgarchive.FullProbe()); err != nil {
		return plan, err
	}
	remaining.Plan = remaining.archivedVersions.Plan(remaining.state, plan.records, plan.request)
	missing := plan.recordResult(t, remaining, result)
	err = apt.Error(result, apt.Get("install"))
	if err == nil && len(missing) > 0 {
		err = fmt.Errorf("apt-get succeeded, but these packages were not rolled back: %s", strings.Join(missing, ", "))
	}
	if err != nil {
		return plan, fmt.Errorf("%w\n  check: dpkg --audit; the output is in %s\n  next: fix the cause and run the rollback again",
			err, logDir)
	}
	return remaining, nil
}

// recordResult records what the job has done, and returns the packages that it has not finished.
func (plan rollback) recordResult(t module.Target, remaining rollback, result transport.Result) (missing []string) {
	host := t.Host().Name
	for _, change := range slices.Concat(plan.Packages.Installs, plan.Packages.Removes) {
		if remaining.archivedVersions.HasCompleted(change) {
			t.Record(host, module.Version{Package: change.Name, Before: change.From, After: change.To})
		} else {
			missing = append(missing, change.Name)
		}
	}
	for _, script := range pkgarchive.ParseSkippedScripts(result.Out()) {
		t.Warn(host, "skipped "+script+" of the new version, because it fails")
	}
	for _, text := range plan.KeptForSecureBoot().Texts() {
		t.Warn(host, "not rolled back: "+text)
	}
	reportKeptConfigFiles(t, plan.state, remaining.state, result)
	if took, ok := parseJobDuration(result.Out()); ok {
		t.Record(host, module.Phase{Name: "upgrade", Took: took})
	}
	return missing
}

// recordInstalling records that a node's installation begins, and whether the run's messages may recommend a rollback.
func recordInstalling(ctx context.Context, t module.Target, host string) {
	r, err := members.Try(ctx, t, host, transport.Command{Script: pkgarchive.HasArchives, Timeout: askTimeout})
	hasArchives := err == nil && r.Exit == 0
	inCluster := t.Cluster() != nil // the runbook rollback needs a declared cluster
	t.Record(host, rollbacks.Installing{WayBack: hasArchives && inCluster})
}

// recordRestoring records the runs whose upgrades are being rolled back on the node.
func (plan rollback) recordRestoring(t module.Target) {
	r := rollbacks.Restoring{Partial: plan.request.KernelOnly || len(plan.request.Packages) > 0}
	for _, record := range plan.records {
		for _, start := range record.Starts {
			r.Upgrades = lists.AppendNew(r.Upgrades, start.Run)
		}
	}
	t.Record(t.Host().Name, r)
}

// startDaemonsScript starts the daemons of Proxmox VE that are enabled and down, and those of Ceph that have failed.
// It leaves a booting node alone.
//
//go:embed downgrade_start_daemons.sh
var startDaemonsScript string

// startDaemons starts the daemons that are down after a rollback, because packages restart only running daemons. The
// module node_healthy reports any daemon that stays down.
func startDaemons(ctx context.Context, t module.Target, host string) {
	start := transport.Command{
		Script: shellfile.Fill(startDaemonsScript,
			"failed_units_command", health.FailedUnitsCommand, "services", strings.Join(pve.Services, " ")),
		Mutates: true, Timeout: 10 * time.Minute,
	}
	r, _ := members.Try(ctx, t, host, start)
	if started := strings.Fields(r.Out()); len(started) > 0 {
		t.Warn(host, "started the daemons that were down: "+strings.Join(started, ", "))
		if slices.Contains(started, "corosync") || slices.Contains(started, "pve-cluster") {
			_ = backAgain(ctx, t, true) // waits until /etc/pve is writable, which gives the node time to rejoin the cluster
		}
	}
}

// removeLeftoverFallback removes the kernel pins with which the upgrade has tried its new kernel for one boot
// (reboot_fallback.go).
func removeLeftoverFallback(ctx context.Context, t module.Target, host string) error {
	bootState, err := readStart(ctx, t, host)
	if err != nil || !bootState.hasFallbackPins() {
		return err
	}
	err = removeFallbackPins(ctx, t, host, bootState)
	if _, kernelFailed := errors.AsType[fellBackError](err); kernelFailed { // no reason to stop a rollback
		return nil
	}
	return err
}
