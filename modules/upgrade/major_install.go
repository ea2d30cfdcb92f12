package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The module major_install upgrades a node from Proxmox VE 8 to 9 in three changes: it switches the apt sources,
// installs the packages, and cleans up. After an interruption it continues from the node's major.Stage: Old, Switched
// (only the sources are new), Torn (partly installed), Installed (not yet rebooted) or New.
//
// In a major.AptState, Live is apt's state with the node's own sources. Staged is its state with the sources of 9,
// which major_download has put into a staging folder. Staging is true while that folder exists.

//go:embed major_install.md
var majorInstallDoc string

type majorInstallArgs struct {
	MajorArgs
	Tolerate inventory.NodeRefs `hcl:"tolerate,optional" doc:"Other nodes that may be down or in maintenance." example:"[cluster.lab.pve5]"`
	Ignore   []string           `hcl:"ignore,optional" doc:"The gates (safety checks) to ignore. Valid names: \"others\" and \"quorum\". See the upgrade module." example:"[\"quorum\"]"`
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

// Validate checks names and addresses.
func (a *majorInstallArgs) Validate() error {
	return errors.Join(a.MajorArgs.Validate(), (&upgradeArgs{Ignore: a.Ignore}).Validate())
}

func majorInstall() module.Module {
	return module.Define(module.Spec{
		Name: string(majorUpgrade), Summary: "Switch a node's sources to Proxmox VE 9 and install it", Doc: majorInstallDoc, Risk: module.RiskDisruptive,
		PinsPackages:  true,
		ExplicitFacts: true,
		Purpose:       module.Procedure,
	}, module.Funcs[majorInstallArgs, struct{}]{
		Probes: func(t module.Target, _ majorInstallArgs) []module.Probe { return aptStateProbes(t) },
		Plan:   planMajorInstall,
	})
}

func planMajorInstall(ctx context.Context, t module.Target, args majorInstallArgs) ([]module.Change, error) {
	host := t.Host().Name
	s, err := readAptState(ctx, t)
	if err != nil {
		return nil, err
	}
	install := module.Change{
		ID: host + "/" + Job, Host: host, Action: module.Update, Risk: module.RiskDisruptive, Summary: "install Proxmox VE 9", Apply: args.install,
		Final: "Once the first package of Proxmox VE 9 is unpacked, the node cannot go back to 8.",
	}
	cleanUp := module.Change{
		ID: host + "/finish", Host: host, Action: module.Update, Undoes: []string{host + "/sources"}, Apply: finishMajor,
		Summary: "disable an unused enterprise repository, check LVM's filter, remove the staged lists",
	}
	switch {
	case s.Stage <= major.Switched:
		sources, predicted, err := args.preview(ctx, t, s)
		if err != nil {
			return nil, err
		}
		install.Predicted = predicted
		if packagesKnown := predicted == ""; packagesKnown {
			install.Summary += ": " + s.Staged.Upgrade.Count()
			install.Before, install.After = versions(s.Staged.Upgrade)
			majorUpgrade.Pin(t, packages.Node{Name: host, State: s.Staged}) // the run installs exactly these versions
			install.Varies = true
			install.Impact.Packages = packageVersions(s.Staged.Upgrade)
			install.Intent = arriving(s.Staged.Upgrade) // tells the plans of later tasks
		}
		return oneNodeOnly(t, args.switchChange(host, s, sources, predicted), install, cleanUp)
	case s.Stage == major.Torn, majorPackagesRemain(s):
		install.Summary, install.Predicted = "finish the interrupted installation of Proxmox VE 9", "the remaining work is known when dpkg has finished"
		if job, running := s.Live.Running(Job); running {
			install.Summary = "wait for the installation of Proxmox VE 9 started by run " + job.Run
			install.Facts = []any{job.Run}
		}
		return oneNodeOnly(t, install, cleanUp)
	case s.Staging, s.Stage == major.Installed && len(major.WithoutStrayEnterprise(s.Live.Files)) > 0:
		// Only the staging folder or an unused enterprise repository is left.
		return []module.Change{cleanUp}, nil
	}
	return nil, nil
}

// majorPackagesRemain reports whether an installation may only look complete. apt may have stopped between two runs of
// dpkg, after the packages from which the stage is read.
func majorPackagesRemain(s major.AptState) bool {
	if s.Stage != major.Installed || !s.Staging {
		return false
	}
	simulationFailed := s.Live.Unknown != ""
	return !s.Live.Upgrade.Nothing() || simulationFailed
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
func (a majorInstallArgs) switchChange(host string, s major.AptState, sources major.Sources, predicted string) module.Change {
	c := module.Change{
		ID: host + "/sources", Host: host, Action: module.Update, Summary: "switch the apt sources to trixie", Prepares: true,
		Undo: &module.Undo{
			Host: host, Summary: "restore the apt sources of " + host, State: host + " has the apt sources of trixie",
			Command: transport.Command{Script: major.RestoreScript(detach.Unit(host, Job), module.UndoCaveat), Timeout: time.Minute},
		},
		Apply: func(ctx context.Context, t module.Target) error {
			if predicted != "" { // the plan found no downloaded and checked upgrade
				if err := a.stageUpgrade(ctx, t, s.Live, sources); err != nil {
					return module.Untouched(err)
				}
			}
			if err := members.Do(ctx, t, host, transport.Command{Script: sources.SwitchScript(s.Live.Files), Mutates: true}); err != nil {
				return err
			}
			for _, entry := range sources.Disabled {
				t.Warn(host, "disabled the repository "+entry+"; change its suite to trixie before you enable it again")
			}
			return nil
		},
	}
	if sources.Files != nil {
		c.Before, c.After = major.DescribeSources(s.Live.Files), major.DescribeSources(sources.Files)
	}
	return c
}

// install starts or resumes the upgrade. Its error is Untouched only if the node still has all packages of Proxmox VE
// 8.
func (a majorInstallArgs) install(ctx context.Context, t module.Target) error {
	s, err := readAptState(ctx, t)
	if err != nil {
		return err
	}
	if s.Stage <= major.Switched {
		return a.checkAndInstall(ctx, t, s.Live, a.limits())
	}
	err = a.resume(ctx, t, s)
	if untouched, ok := errors.AsType[*module.UntouchedError](err); ok {
		return untouched.Cause // an earlier attempt has already changed the node
	}
	return err
}

// checkAndInstall checks apt's simulation, downloads the missing packages, checks the cluster, and runs the
// installation.
func (a majorInstallArgs) checkAndInstall(ctx context.Context, t module.Target, s packages.State, limits packages.Limits) error {
	host := t.Host().Name
	aptChoosesVersions := !s.Terms.Pinned && !s.Estimated() // fixed or tested versions are only checked by the downloader
	if aptChoosesVersions {
		if _, err := checkMajorUpgrade(ctx, t, s, limits, nil); err != nil {
			return module.Untouched(err)
		}
	}
	downloader := a.newDownloader()
	downloader.Refresh = func(ctx context.Context) error { return refreshLists(ctx, t, host, majorGate) }
	downloader.Judge = func(ctx context.Context, s packages.State) error {
		_, err := checkMajorUpgrade(ctx, t, s, limits, apt.StockLists)
		return err
	}
	s, err := downloader.Fill(ctx, t, host, s)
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
	return upgradeCommand(append([]string{major.FixBroken}, apt.FromStock...)...)
}

// resumeFreeRoot caps min_free_root for an upgrade that has already used part of that space.
const resumeFreeRoot = 1024 * mib

// resume continues an upgrade that is still running or was interrupted.
func (a majorInstallArgs) resume(ctx context.Context, t module.Target, s major.AptState) error {
	host := t.Host().Name
	if _, running := s.Live.Running(Job); running {
		return runUpgradeJob(ctx, t, s.Live, majorCommand())
	}
	if len(s.Live.Unfinished) > 0 || s.Live.Interrupted {
		// dpkg cannot configure a package whose dependencies are not unpacked yet; apt brings them.
		failure := configure(ctx, t)
		var err error
		if s, err = readAptState(ctx, t); err != nil {
			return errors.Join(failure, err)
		}
		aptCanContinue := !s.Live.Interrupted && !s.Live.Upgrade.Nothing()
		if failure != nil && !aptCanContinue {
			return failure
		}
	}
	if err := disableStrayEnterprise(ctx, t, s); err != nil {
		return err
	}
	downloaded := s.Live.Stocked()
	mayNeedMirror := len(s.Live.Missing) > 0 || !s.Staging
	if !downloaded && mayNeedMirror { // the mirror may no longer have the versions of the lists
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

func disableStrayEnterprise(ctx context.Context, t module.Target, s major.AptState) error {
	for path, text := range major.WithoutStrayEnterprise(s.Live.Files) {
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
	if err := startQDevice(ctx, t); err != nil {
		return err
	}
	if len(s.LostFilters) > 0 {
		return fmt.Errorf("global_filter in /etc/lvm/lvm.conf has lost %s: after a reboot, LVM would activate volumes inside guests' disks\n"+
			"  next: copy the filter from %s/lvm.conf (or delete that copy to accept the change), run update-initramfs -u -k all, then resume",
			strings.Join(s.LostFilters, ", "), major.SourcesBackup)
	}
	return members.Do(ctx, t, t.Host().Name, transport.Command{Argv: []string{"rm", "-rf", major.StagingDir}, Mutates: true})
}
