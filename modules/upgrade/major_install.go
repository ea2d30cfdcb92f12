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
// installs the packages, and cleans up. An earlier run may have stopped anywhere, so the plan starts from how far the
// node has come. For example, a node that lost power during the installation gets only the last two changes.
//
// A major.AptState has two views of apt. Live uses the node's own sources. Staged uses the sources of 9, which the module
// major_download has put into a staging folder. Staging is true while that folder exists.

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
		install.Facts = []any{job.Run}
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
