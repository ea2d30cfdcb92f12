package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// Suppose that an upgrade has broken a node, and the user rolls it back. This file performs that rollback in four steps:
//
//  1. Read what must be rolled back, and check that the cluster can tolerate the installation.
//  2. Block the bad versions (package rejected), so that the next upgrade leaves them out, and install the old ones.
//  3. Bring the node's services back, including pmxcfs, the file system of /etc/pve.
//  4. Choose the kernel of the next boot.
//
// module.Untouched marks an error that occurred before any package changed, so that the node can return to service.

func (a downgradeArgs) apply(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	plan, err := a.prepare(ctx, t)
	if err != nil {
		return err
	}
	// The upgrade may have set up the boot loader to try its new kernel once, and to fall back to the old one.
	if err := removeLeftoverFallback(ctx, t, host); err != nil {
		return err
	}
	pmxcfsWasWritable, err := plan.readPmxcfsAndForgetReboot(ctx, t)
	if err != nil {
		return module.Untouched(err)
	}

	// Step 2.
	remaining := plan
	if !plan.IsEmpty() {
		plan.recordRestoring(t) // The journal notes which upgrades are rolled back.
		if err := rejected.Record(ctx, t, host, plan.Rejected()); err != nil {
			return module.Untouched(err)
		}
		if remaining, err = plan.install(ctx, t); err != nil {
			return err
		}
	}

	// Step 3. backAgain waits until pmxcfs is writable, if it was before.
	startDaemons(ctx, t, host)
	if err := backAgain(ctx, t, pmxcfsWasWritable); err != nil {
		return err
	}

	// Step 4.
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
	// The gates judge the packages in s.Upgrade, so the rollback's packages take their place.
	s := plan.state
	s.Upgrade = plan.Packages
	if err := a.asUpgradeArgs().checkClusterGates(ctx, t, rollbackGate, s); err != nil {
		return plan, module.Untouched(err)
	}
	return plan, nil
}

// readPmxcfsAndForgetReboot reports whether pmxcfs is writable. It also deletes the note that this run has rebooted the node,
// because that reboot does not count for the packages that follow. A rollback that only removes packages keeps the note.
func (plan rollback) readPmxcfsAndForgetReboot(ctx context.Context, t module.Target) (writable bool, _ error) {
	switchesKernel := plan.Kernel != "" && plan.Kernel != plan.state.Boot.Running
	if !switchesKernel && len(plan.Packages.Installs) == 0 {
		return pmxcfsWritable(ctx, t) // Without the note, the run's own reboot would count as an incident.
	}
	return beforeInstall(ctx, t, plan.state) // This both reads and deletes.
}

// install runs apt in a background job. It then plans the rollback again from the node's new state, and returns what remains.
func (plan rollback) install(ctx context.Context, t module.Target) (rollback, error) {
	host := t.Host().Name
	c := plan.RestoreCommand()
	const noCleanup = "true" // the shell command that follows a success
	c.Script = loggedScript("take an upgrade back", "(\n"+c.Script+")", noCleanup)
	c.Env = apt.Get().Env
	r, err := followJob(ctx, t, c)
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
	missing := plan.recordResult(t, remaining, r)
	err = apt.Error(r, apt.Get("install"))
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
func (plan rollback) recordResult(t module.Target, remaining rollback, r transport.Result) (missing []string) {
	host := t.Host().Name
	for _, c := range slices.Concat(plan.Packages.Installs, plan.Packages.Removes) {
		if remaining.archivedVersions.HasCompleted(c) {
			t.Record(host, module.Version{Package: c.Name, Before: c.From, After: c.To})
		} else {
			missing = append(missing, c.Name)
		}
	}
	for _, script := range pkgarchive.ParseSkippedScripts(r.Out()) {
		t.Warn(host, "skipped "+script+" of the new version, because it fails")
	}
	for _, text := range plan.KeptForSecureBoot().Texts() {
		t.Warn(host, "not rolled back: "+text)
	}
	reportKeptConfigFiles(t, plan.state, remaining.state, r)
	if took, ok := parseJobDuration(r.Out()); ok {
		t.Record(host, module.Phase{Name: "upgrade", Took: took})
	}
	return missing
}
