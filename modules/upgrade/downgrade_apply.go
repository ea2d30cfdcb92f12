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

// This file performs the rollback that the module downgrade has planned. It also blocks the versions that it removes
// (package rejected), so that the next upgrade does not install them again.
//
// module.Untouched marks an error that occurred before any package changed, so that the node can return to service.

// apply blocks the new versions, installs the old versions in a background job, and sets the kernel of the next boot.
func (a downgradeArgs) apply(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	plan, err := a.prepare(ctx, t)
	if err != nil {
		return err
	}
	if err := removeLeftoverFallback(ctx, t, host); err != nil {
		return err
	}
	pmxcfsWasWritable, err := plan.beginInstall(ctx, t)
	if err != nil {
		return module.Untouched(err)
	}
	if !plan.IsEmpty() {
		plan.recordRestoring(t)
		if err := rejected.Record(ctx, t, host, plan.Rejected()); err != nil {
			return module.Untouched(err)
		}
		if plan, err = plan.install(ctx, t); err != nil {
			return err
		}
	}
	startDaemons(ctx, t, host)
	if pmxcfsWasWritable { // the packages have restarted the cluster services
		if err := awaitWritablePmxcfs(ctx, t); err != nil {
			return err
		}
	}
	if plan.Kernel != "" { // pin the old kernel
		return rejected.BlockKernelsAndPin(ctx, t, host, plan.Kernel, plan.BadKernel)
	}
	return rejected.UpdatePins(ctx, t, host)
}

// beginInstall reports whether /etc/pve is writable. Through beforeInstall, it also deletes pxrun's note of an earlier
// reboot, which does not cover the packages that follow. If the rollback only removes a kernel after its reboot, the
// note must stay, or that reboot would count as an incident.
func (plan rollback) beginInstall(ctx context.Context, t module.Target) (writable bool, _ error) {
	switchesKernel := plan.Kernel != "" && plan.Kernel != plan.state.Boot.Running
	if !switchesKernel && len(plan.Packages.Installs) == 0 {
		return pmxcfsWritable(ctx, t)
	}
	return beforeInstall(ctx, t, plan.state)
}

// prepare waits for an installation that is still running, and checks the gates.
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

// install runs the background job and verifies its result. It returns the remaining part of the rollback.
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

// awaitWritablePmxcfs waits until /etc/pve accepts changes.
func awaitWritablePmxcfs(ctx context.Context, t module.Target) error {
	const wasWritable = true
	return backAgain(ctx, t, wasWritable)
}
