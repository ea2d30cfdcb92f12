package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file installs Proxmox VE 9 on a node whose apt sources are already switched (install), and cleans up afterwards
// (finishMajor). apt runs as a detached job, so a run may find the installation of an earlier run active or interrupted.
//
// module.Untouched marks an error after which the node is unchanged, and so can return to service. It passes nil through.
// In a major.AptState, Live is apt's present state, and Staging says that the folder of major_download still exists.

// install starts or resumes the upgrade. Its error is Untouched only if the node still has all packages of Proxmox VE 8.
func (a majorInstallArgs) install(ctx context.Context, t module.Target) error {
	s, err := readAptState(ctx, t)
	if err != nil {
		return err
	}
	if nothingInstalledYet := s.Stage <= major.Switched; nothingInstalledYet {
		if err := refuseIncompatible(ctx, t); err != nil {
			return module.Untouched(err)
		}
		return a.checkAndInstall(ctx, t, s.Live, a.limits())
	}
	err = a.resume(ctx, t, s)
	if untouched, ok := errors.AsType[*module.UntouchedError](err); ok {
		return untouched.Cause // an earlier attempt has already changed the node
	}
	return err
}

// refuseIncompatible repeats a part of major_check on one node, because days may have passed since that task.
func refuseIncompatible(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	r, err := members.Try(ctx, t, host, major.Incompatible.Command)
	if err != nil {
		return err
	}
	findings, err := major.Incompatible.Judge(r.Stdout)
	if err != nil {
		return err
	}
	return asError(lists.Map(findings, func(f major.Finding) *module.Refusal {
		problem := checks.Problem{Check: "major_upgrade", Node: host, Subject: f.Name}
		return &module.Refusal{Host: host, Gate: majorGate, Saw: f.Text, Fix: f.Advice, Problem: problem.Name()}
	}))
}

// checkAndInstall checks apt's simulation, downloads the missing packages, checks the cluster, and runs the
// installation.
func (a majorInstallArgs) checkAndInstall(ctx context.Context, t module.Target, s packages.State, limits packages.Limits) error {
	host := t.Host().Name
	// Check the upgrade that apt would choose by itself, unless the versions are already fixed: by this run, or by a cluster
	// that has tested them first. EstimatedFromStaging refers to such a cluster, and not to the staging folder.
	fixedByThisRun := s.Terms.Pinned
	if !fixedByThisRun && !s.EstimatedFromStaging() {
		var defaultAptOptions []string
		if _, err := checkMajorUpgrade(ctx, t, s, limits, defaultAptOptions); err != nil {
			return module.Untouched(err)
		}
	}
	downloader := a.newDownloader()
	downloader.Refresh = func(ctx context.Context) error { return refreshLists(ctx, t, host, majorGate) }
	downloader.CheckUpgrade = func(ctx context.Context, s packages.State) error {
		_, err := checkMajorUpgrade(ctx, t, s, limits, apt.DownloadedListsOptions)
		return err
	}
	s, err := downloader.Download(ctx, t, host, s)
	complete := s.Upgrade.Nothing() && len(s.Unfinished) == 0
	if err != nil || complete {
		return module.Untouched(err)
	}
	if err := (upgradeArgs{Tolerate: a.Tolerate, Ignore: a.Ignore}).checkClusterGates(ctx, t, majorGate, s); err != nil {
		return module.Untouched(err)
	}
	return runUpgradeJob(ctx, t, s, majorCommand())
}

func majorCommand() transport.Command {
	return upgradeCommand(append([]string{major.FixBroken}, apt.InstallDownloadedOptions...)...)
}

// resumeFreeRoot caps min_free_root for an upgrade that has already used part of that space.
const resumeFreeRoot = 1024 * mib

// resume waits for an installation that is still running. After an interrupted one, it lets dpkg finish what it can,
// makes the repositories usable, and installs the rest.
func (a majorInstallArgs) resume(ctx context.Context, t module.Target, s major.AptState) error {
	host := t.Host().Name
	if _, running := s.Live.Running(packages.UpgradeJob); running {
		return runUpgradeJob(ctx, t, s.Live, majorCommand()) // attaches to the job
	}
	if len(s.Live.Unfinished) > 0 || s.Live.Interrupted {
		// dpkg cannot configure a package whose dependencies are not unpacked yet; apt brings them.
		configureErr := configure(ctx, t)
		var err error
		if s, err = readAptState(ctx, t); err != nil {
			return errors.Join(configureErr, err)
		}
		aptCanContinue := !s.Live.Interrupted && !s.Live.Upgrade.Nothing()
		if configureErr != nil && !aptCanContinue {
			return configureErr
		}
	}
	if err := disableStrayEnterprise(ctx, t, s); err != nil {
		return err
	}
	// If packages remain to be downloaded, refresh apt's package lists: the mirror may no longer have the listed versions.
	allInAptCache := len(s.Live.Missing) == 0 && s.Staging
	if !s.Live.IsDownloaded() && !allInAptCache {
		if err := refreshLists(ctx, t, host, majorGate); err != nil {
			return err
		}
	}
	s, err := readAptState(ctx, t)
	if err != nil {
		return err
	}
	l := a.limits()
	l.FreeRoot = min(l.FreeRoot, resumeFreeRoot)
	return a.checkAndInstall(ctx, t, s.Live, l)
}

// disableStrayEnterprise rewrites the source files that enable an enterprise repository which the node does not use.
func disableStrayEnterprise(ctx context.Context, t module.Target, s major.AptState) error {
	for path, text := range major.StrayEnterpriseFixes(s.Live.Files) {
		if err := putText(ctx, t, path, text, 0); err != nil {
			return err
		}
		t.Log(t.Host().Name, "disabled "+path)
	}
	return nil
}

// finishMajor cleans up after the installation. It removes the staging folder last, because every run checks LVM's
// filter again while that folder exists.
func finishMajor(ctx context.Context, t module.Target) error {
	s, err := readAptState(ctx, t)
	if err != nil {
		return err
	}
	if err := disableStrayEnterprise(ctx, t, s); err != nil {
		return err
	}
	if err := startQDevice(ctx, t); err != nil { // the upgrade may have left its daemon stopped
		return err
	}
	if len(s.LostFilters) > 0 {
		return fmt.Errorf("global_filter in /etc/lvm/lvm.conf has lost %s: after a reboot, LVM would activate volumes inside guests' disks\n"+
			"  next: copy the filter from %s/lvm.conf (or delete that copy to accept the change), run update-initramfs -u -k all, then resume",
			strings.Join(s.LostFilters, ", "), major.SourcesBackup)
	}
	return members.Do(ctx, t, t.Host().Name, transport.Command{Argv: []string{"rm", "-rf", major.StagingDir}, Mutates: true})
}
