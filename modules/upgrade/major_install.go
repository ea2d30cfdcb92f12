package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The module major_install upgrades a node from Proxmox VE 8 to 9 in three changes: it switches the apt sources,
// installs the packages, and cleans up. This file plans the changes that remain, by the node's major.Stage:
//
//	Old, Switched (only the sources are new)   all three
//	Torn (partly installed)                    install, clean up
//	Installed (not yet rebooted), New          clean up, if anything is left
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
		sources, predicted, err := args.checkStaged(ctx, t, s) // predicted says why the packages are not known yet
		if err != nil {
			return nil, err
		}
		install.Predicted = predicted
		if packagesKnown := predicted == ""; packagesKnown {
			describeMajorPackages(&install, s.Staged.Upgrade)
			majorUpgrade.Pin(t, packages.Node{Name: host, State: s.Staged}) // the run installs exactly these versions
		}
		return oneNodeOnly(t, args.switchChange(host, s, sources, predicted), install, cleanUp)
	case s.Stage == major.Torn, majorPackagesRemain(s):
		install.Summary, install.Predicted = "finish the interrupted installation of Proxmox VE 9", "the remaining work is known when dpkg has finished"
		if job, running := s.Live.Running(Job); running {
			install.Summary = "wait for the installation of Proxmox VE 9 started by run " + job.Run
			install.Facts = []any{job.Run}
		}
		return oneNodeOnly(t, install, cleanUp)
	case needsMajorCleanUp(s):
		return []module.Change{cleanUp}, nil
	}
	return nil, nil
}

func describeMajorPackages(install *module.Change, simulation packages.Simulation) {
	install.Summary += ": " + simulation.Count()
	install.Before, install.After = versions(simulation)
	install.Varies = true // the list of packages may differ in the next plan
	install.Impact.Packages = packageVersions(simulation)
	install.Intent = arriving(simulation) // tells the plans of later tasks
}

// needsMajorCleanUp reports whether the staging folder or an unused enterprise repository is left.
func needsMajorCleanUp(s major.AptState) bool {
	// WithoutStrayEnterprise returns only the source files that need a correction.
	return s.Staging || (s.Stage == major.Installed && len(major.StrayEnterpriseFixes(s.Live.Files)) > 0)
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
		ID: host + "/sources", Host: host, Action: module.Update, Summary: "switch the apt sources to trixie",
		Prepares: true, // it is reverted if the run fails before the installation begins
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
