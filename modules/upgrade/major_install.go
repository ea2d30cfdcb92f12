package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The module major_install upgrades a node from Proxmox VE 8 to 9 in three changes: it switches the apt sources,
// installs the packages, and cleans up. An earlier run may have stopped anywhere, so the plan starts from how far the
// node has come. For example, a node that lost power during the installation gets only the last two changes.
//
// A major.AptState has two views of apt. Live uses the node's own sources. Staged uses the sources of 9, which the module
// major_download has put into a staging folder. Staging is true while that folder exists.
//
// apt runs as a detached job, so a run may find the installation of an earlier run active or interrupted.

//go:embed major_install.md
var majorInstallDoc string

type majorInstallArgs struct {
	MajorArgs
}

// Traits implements traits.Declarer.
func (*majorInstallArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Steps,
		Rank:    11,
		Effects: forecast.Installs | forecast.Upgrades | forecast.NextRelease,

		NeedsEveryNode: true,
	}
}

func majorInstall() module.Module {
	return module.Define(module.Spec{
		Name: string(majorUpgrade), Summary: "Switch a node's sources to Proxmox VE 9 and install it", Doc: majorInstallDoc, Risk: module.RiskDisruptive,
		PinsPackages: true,
		Purpose:      module.Procedure,
	}, module.Funcs[majorInstallArgs, struct{}]{
		Probes: func(t module.Target, _ majorInstallArgs) []module.Probe { return aptStateProbes(t) },
		Plan:   planMajorInstall,
	})
}

func planMajorInstall(ctx context.Context, t module.Target, args majorInstallArgs) ([]module.Change, error) {
	s, err := readAptState(ctx, t)
	if err != nil {
		return nil, err
	}
	hasOnlyOldPackages := s.Stage <= major.Switched
	isPartlyInstalled := s.Stage == major.Torn
	switch {
	case hasOnlyOldPackages:
		return args.planWholeUpgrade(ctx, t, s)
	case isPartlyInstalled, majorPackagesRemain(s):
		return args.planRestOfInstallation(t, s)
	case needsMajorCleanUp(s):
		return []module.Change{majorCleanUpChange(t.Host().Name)}, nil
	}
	return nil, nil
}

// majorPackagesRemain reports whether apt may have work left although s.Stage is Installed. Stage considers the versions of
// only a few key packages, and apt may have been interrupted after installing those.
func majorPackagesRemain(s major.AptState) bool {
	if s.Stage != major.Installed || !s.Staging {
		return false
	}
	simulationFailed := s.Live.Unknown != ""
	return !s.Live.Upgrade.Nothing() || simulationFailed
}

// needsMajorCleanUp reports whether the staging folder or an unused enterprise repository is left.
func needsMajorCleanUp(s major.AptState) bool {
	return s.Staging || (s.Stage == major.Installed && len(major.StrayEnterpriseFixes(s.Live.Files)) > 0)
}

// planWholeUpgrade plans all three changes. If the upgrade is downloaded and checked (staged), the plan lists its
// packages. Otherwise the installation is a forecast.
func (a majorInstallArgs) planWholeUpgrade(ctx context.Context, t module.Target, s major.AptState) ([]module.Change, error) {
	host := t.Host().Name
	sources, whyNotStaged, err := a.checkStaged(ctx, t, s)
	if err != nil {
		return nil, err
	}
	install := a.installChange(host)
	install.Predicted = whyNotStaged
	isStaged := whyNotStaged == ""
	if isStaged {
		describeMajorPackages(&install, s.Staged.Upgrade)
		majorUpgrade.Pin(t, packages.Node{Name: host, State: s.Staged}) // the run installs exactly these versions
	}
	return oneNodeOnly(t, a.switchChange(host, s, sources, isStaged), install, majorCleanUpChange(host))
}

func (a majorInstallArgs) planRestOfInstallation(t module.Target, s major.AptState) ([]module.Change, error) {
	host := t.Host().Name
	install := a.installChange(host)
	install.Summary = "finish the interrupted installation of Proxmox VE 9"
	install.Predicted = "the remaining work is known when dpkg has finished"
	if job, running := s.Live.Running(Job); running { // Job names the detached apt process
		install.Summary = "wait for the installation of Proxmox VE 9 started by run " + job.Run
	}
	return oneNodeOnly(t, install, majorCleanUpChange(host))
}

// oneNodeOnly returns the changes, unless the task would upgrade several nodes of a cluster at once.
func oneNodeOnly(t module.Target, changes ...module.Change) ([]module.Change, error) {
	if rs := together(t, t.Host().Name); len(rs) > 0 {
		return nil, rs
	}
	return changes, nil
}

// switchChange returns the change that switches the apt sources. It is also planned if they are already switched: it
// is safe to repeat, installs the checked package lists, and registers the undo.
func (a majorInstallArgs) switchChange(host string, s major.AptState, sources major.Sources, isStaged bool) module.Change {
	c := module.Change{
		ID: host + "/sources", Host: host, Action: module.Update, Summary: "switch the apt sources to trixie",
		Prepares: true, // it is reverted if the run fails before the installation begins
		Undo: &module.Undo{
			Host: host, Summary: "restore the apt sources of " + host, State: host + " has the apt sources of trixie",
			Command: transport.Command{Script: major.RestoreScript(detach.Unit(host, Job), module.UndoCaveat), Timeout: time.Minute},
		},
		Apply: func(ctx context.Context, t module.Target) error {
			if !isStaged {
				if err := a.stageUpgrade(ctx, t, s.Live, sources); err != nil {
					return module.Untouched(err)
				}
			}
			return switchMajorSources(ctx, t, host, s.Live, sources)
		},
	}
	if sources.Files != nil {
		c.Before, c.After = major.DescribeSources(s.Live.Files), major.DescribeSources(sources.Files)
	}
	return c
}

func switchMajorSources(ctx context.Context, t module.Target, host string, live packages.State, sources major.Sources) error {
	if err := members.Do(ctx, t, host, transport.Command{Script: sources.SwitchScript(live.Files), Mutates: true}); err != nil {
		return err
	}
	for _, entry := range sources.Disabled {
		t.Warn(host, "disabled the repository "+entry+"; change its suite to trixie before you enable it again")
	}
	return nil
}

func (a majorInstallArgs) installChange(host string) module.Change {
	return module.Change{
		ID: host + "/" + Job, Host: host, Action: module.Update, Risk: module.RiskDisruptive, Apply: a.install,
		Summary: "install Proxmox VE 9",
		Final:   "Once the first package of Proxmox VE 9 is unpacked, the node cannot go back to 8.",
	}
}

func describeMajorPackages(install *module.Change, simulation packages.Simulation) {
	install.Summary += ": " + simulation.Count()
	install.Before, install.After = versions(simulation)
	install.Varies = true // the list of packages may differ in the next plan
	install.Impact.Packages = packageVersions(simulation)
	install.Intent = arriving(simulation) // tells the plans of later tasks
}

func majorCleanUpChange(host string) module.Change {
	return module.Change{
		ID: host + "/finish", Host: host, Action: module.Update, Apply: finishMajor,
		Summary: "disable an unused enterprise repository, check LVM's filter, remove the staged lists",
		Undoes:  []string{host + "/sources"}, // cancels the pending undo of switchChange
	}
}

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
	if err := checkClusterGates(ctx, t, majorGate, s); err != nil {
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
