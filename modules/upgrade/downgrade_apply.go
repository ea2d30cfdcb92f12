package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// This file performs the rollback that the module downgrade has planned. It also blocks the versions that it removes
// (package rejected), so that the next upgrade does not install them again.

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
	// The packages restart cluster services, so wait until /etc/pve is writable again.
	if err := backAgain(ctx, t, pmxcfsWasWritable); err != nil {
		return err
	}
	if plan.Kernel != "" { // pin the old kernel
		return rejected.BlockKernelsAndPin(ctx, t, host, plan.Kernel, plan.BadKernel)
	}
	return rejected.UpdatePins(ctx, t, host)
}

// beginInstall prepares the node with beforeInstall, and reports whether /etc/pve is writable. It skips the preparation
// if the rollback only removes a kernel after the reboot. In that case the node must keep pxrun's record of the reboot,
// or the reboot would count as an incident.
func (b rollback) beginInstall(ctx context.Context, t module.Target) (writable bool, _ error) {
	switchesKernel := b.Kernel != "" && b.Kernel != b.state.Boot.Running
	if !switchesKernel && len(b.Packages.Installs) == 0 {
		return pmxcfsWritable(ctx, t)
	}
	return beforeInstall(ctx, t, b.state)
}

// prepare waits for an installation that is still running, and checks the gates.
func (a downgradeArgs) prepare(ctx context.Context, t module.Target) (rollback, error) {
	plan, err := a.readRollback(ctx, t)
	if err != nil {
		return plan, module.Untouched(err)
	}
	if _, running := plan.state.Running(Job); running {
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
func (b rollback) install(ctx context.Context, t module.Target) (rollback, error) {
	host := t.Host().Name
	c := b.RestoreCommand()
	c.Script = loggedScript("take an upgrade back", "(\n"+c.Script+")", "true")
	c.Env = apt.Get().Env
	r, err := followJob(ctx, t, c)
	if err != nil {
		return b, err
	}
	after := b
	if after.state, err = readPackages(ctx, t); err != nil {
		return b, err
	}
	if after.archivedVersions, err = readRollbackArchive(ctx, t, host, pkgarchive.FullProbe()); err != nil {
		return b, err
	}
	after.Plan = after.archivedVersions.Plan(after.state, b.records, b.request)
	missing := b.recordResult(t, after, r)
	err = apt.Error(r, apt.Get("install"))
	if err == nil && len(missing) > 0 {
		err = fmt.Errorf("apt-get succeeded, but these packages were not rolled back: %s", strings.Join(missing, ", "))
	}
	if err != nil {
		return b, fmt.Errorf("%w\n  check: dpkg --audit; the output is in %s\n  next: fix the cause and run the rollback again",
			err, logDir)
	}
	return after, nil
}

// recordResult records what the job has done, and returns the packages that it has not finished.
func (b rollback) recordResult(t module.Target, after rollback, r transport.Result) (missing []string) {
	host := t.Host().Name
	for _, c := range slices.Concat(b.Packages.Installs, b.Packages.Removes) {
		if after.archivedVersions.HasCompleted(c) {
			t.Record(host, module.Version{Package: c.Name, Before: c.From, After: c.To})
		} else {
			missing = append(missing, c.Name)
		}
	}
	for _, script := range pkgarchive.ParseSkippedScripts(r.Out()) {
		t.Warn(host, "skipped "+script+" of the new version, because it fails")
	}
	for _, text := range b.KeptForSecureBoot().Texts() {
		t.Warn(host, "not rolled back: "+text)
	}
	reportKeptConfigFiles(t, b.state, after.state, r)
	if took, ok := parseJobDuration(r.Out()); ok {
		t.Record(host, module.Phase{Name: "upgrade", Took: took})
	}
	return missing
}
