package ceph

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed ceph_upgrade_packages.md
var upgradePackagesDoc string

type upgradePackagesArgs struct {
	upgradeArgs
	Removals     []string `hcl:"allow_removals,optional" doc:"Packages that the installation may remove." example:"[\"ceph-mgr-rook\"]"`
	Other        []string `hcl:"allow_other_versions,optional" doc:"Packages that may get another version if the planned or tested one is gone." example:"[\"libc6\"]"`
	Repositories []string `hcl:"allow_repositories,optional" doc:"Addresses of repositories that are not checked." example:"[\"http://mirror.example.com/pve\"]"`
}

// GateRole implements sitegate.Guarded.
func (upgradePackagesArgs) GateRole() sitegate.Role { return sitegate.Leaves }

// Traits implements traits.Declarer.
func (upgradePackagesArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Steps,
		Rank:    14,
		Effects: forecast.Ceph | forecast.Installs,
		Part:    traits.BeforeRestore,
	}
}

const (
	cephRelease apt.Installer = "ceph_upgrade_packages"

	upgradeJob = "ceph-upgrade"
	// unpackSpace must be free on / beside the archives. A monitor stops when its file system is full.
	unpackSpace = 1 << 30
)

func cephUpgradePackages() module.Module {
	return module.Define(module.Spec{
		Name: string(cephRelease), Summary: "Install Ceph's next release on all nodes, without restarting a daemon", Doc: upgradePackagesDoc, Scope: module.PerCluster,
		PinsPackages: true,
		Purpose:      module.Procedure,
	}, module.Funcs[upgradePackagesArgs, cephOut]{
		Probes: func(t module.Target, _ upgradePackagesArgs) []module.Probe {
			list := probes(t)
			for _, h := range t.Hosts() {
				list = append(list, module.Probe{Host: h.Name, Command: packages.Probe()})
			}
			return list
		},
		Plan: func(ctx context.Context, t module.Target, args upgradePackagesArgs) ([]module.Change, error) {
			return planUpgrade(ctx, t, args.upgradeArgs, func(u *upgrade) []module.Change {
				return installer{u, packages.Limits{Removals: args.Removals, Repositories: args.Repositories, FreeRoot: unpackSpace}, args.Other}.changes(ctx, t)
			})
		},
		Read: func(ctx context.Context, t module.Target, _ upgradePackagesArgs) (cephOut, error) {
			return outputs(ctx, t)
		},
	})
}

// installer brings the new release onto the nodes. No node installs before all have downloaded.
type installer struct {
	*upgrade
	limits packages.Limits
	other  []string
}

func readPackages(ctx context.Context, t module.Target, host string) (packages.State, error) {
	r, err := members.Exec(ctx, t, host, packages.Probe())
	if err != nil {
		return packages.State{}, fmt.Errorf("%s: cannot inspect the packages: %w", host, err)
	}
	return packages.Read(r)
}

func (in installer) changes(ctx context.Context, t module.Target) []module.Change {
	var downloads, installs []module.Change
	for _, host := range in.nodes {
		s, err := readPackages(ctx, t, host)
		if err != nil {
			in.fail(err)
			continue
		}
		sources := slices.DeleteFunc(s.Files.Identify(s.Indexes), func(e pve.Source) bool { return !e.Enabled || !e.IsCeph() })
		_, installing := s.Running(upgradeJob)
		switch {
		case installing:
			installs = append(installs, in.installation(host, s))
		case s.Interrupted || len(s.Unfinished) > 0:
			in.refuse(host, in.gate, "dpkg has not finished an installation", "a consistent package database", "dpkg --audit", "dpkg --configure -a; apt-get -f install")
		case len(in.step.Missing(s.Installed)) == 0:
			in.warnOfStorages(ctx, t, host)
		case len(sources) == 0 && len(in.local[host].Daemons) == 0:
			in.warn(host, "the node has no Ceph repository, so its Ceph client stays at %s", s.Installed["ceph-common"])
		case len(sources) == 0:
			in.refuse(host, in.gate, "no Ceph repository is enabled", "a repository for Ceph "+in.step.From+" or "+in.step.To,
				"apt-cache policy ceph-common", "enable the Ceph repository with a \"repository\" task")
		default:
			in.object(host, in.step.JudgeNode(s.Installed))
			in.refusals = append(in.refusals, in.objections(host, s, "sources", "space")...)
			downloads, installs = append(downloads, in.download(host, sources)), append(installs, in.installation(host, s))
		}
	}
	if len(downloads) > 0 {
		in.refuseUnready(ctx, t, in.lastHealth())
	}
	return append(downloads, installs...)
}

func (in installer) objections(host string, s packages.State, about ...string) module.Refusals {
	var out module.Refusals
	for _, o := range s.Objections(in.limits).Only(about...) {
		if o.About == "space" {
			o.Override = permit.Permission{} // this module has no argument for it
		}
		out = append(out, gates.RefuseObjection(host, in.gate, o))
	}
	return out
}

// selection simulates the upgrade of Ceph's packages alone, on a node whose lists are fresh.
func (in installer) selection(ctx context.Context, t module.Target, host string, s packages.State) (packages.Simulation, error) {
	if o := in.judgeOffer(s); o != nil {
		return packages.Simulation{}, o.Refusal(host, in.gate)
	}
	simulate := apt.Get(packages.Simulate("--only-upgrade", "install")...)
	simulate.Timeout = 5 * time.Minute
	for _, c := range s.Upgrade.Installs {
		if c.From != "" && in.step.Includes(c.Name, c.To) {
			simulate.Argv = append(simulate.Argv, c.Name)
		}
	}
	r, err := members.Exec(ctx, t, host, simulate)
	if err == nil {
		s.Upgrade, err = packages.ParseSimulation(string(r.Stdout))
	}
	if err != nil {
		return s.Upgrade, fmt.Errorf("%s: cannot simulate the installation: %w", host, err)
	}
	return s.Upgrade, in.judge(host, s)
}

// judge refuses an installation that would do harm.
func (in installer) judge(host string, s packages.State) error {
	refusals := in.objections(host, s, "removals", "space")
	for _, touch := range s.Upgrade.Touches() {
		if slices.Contains([]string{"corosync", "pmxcfs", "ha", "network"}, touch.Code) {
			refusals = append(refusals, updatesFirst("the installation would also upgrade "+touch.Code+" on a node that is not drained").Refusal(host, in.gate))
		}
	}
	if len(refusals) > 0 {
		return refusals
	}
	return nil
}

// stock pins Ceph's packages of a node, unless the run has done so, and downloads them.
func (in installer) stock(ctx context.Context, t module.Target, host string, s packages.State) (err error) {
	if !cephRelease.LimitToRunVersions(t, host, s).Terms.Pinned {
		if s.Upgrade, err = in.selection(ctx, t, host, s); err != nil {
			return err
		}
	}
	_, err = apt.Downloader{
		Installer: cephRelease, Gate: in.gate, Job: "ceph-download", Allow: in.other,
		Refresh: func(ctx context.Context) error { return refresh(ctx, t, host) },
		CheckUpgrade: func(_ context.Context, s packages.State) error {
			if o := in.judgeOffer(s); o != nil {
				return o.Refusal(host, in.gate)
			}
			return in.judge(host, s)
		},
	}.Download(ctx, t, host, cephRelease.LimitToClusterVersions(t, host, s))
	return err
}

func updatesFirst(saw string) module.Diagnosis {
	return module.Diagnosis{Saw: saw, Want: "a node that is up to date", Look: "apt list --upgradable", Fix: "run pxrun release, then pxrun apply rolling_upgrade"}
}

func (in installer) judgeOffer(s packages.State) *module.Diagnosis {
	if s.Unknown != "" {
		return &module.Diagnosis{Saw: "apt cannot simulate the upgrade: " + s.Unknown, Want: "a simulation without an error", Look: "apt-get -s dist-upgrade"}
	}
	for _, name := range in.step.Missing(s.Installed) {
		c, _ := s.Upgrade.Find(name)
		if !in.step.Includes(name, c.To) {
			return &module.Diagnosis{
				Saw: fmt.Sprintf("apt would not upgrade %s to %s", name, in.step.To), Want: "all Ceph packages available",
				Look: "apt-cache policy " + name + "; apt-mark showhold", Fix: "remove the apt holds and pins from Ceph's packages, and check that the repository has " + in.step.To,
			}
		}
		for _, p := range in.running.Processes {
			if o := in.step.JudgeOffer(p.Version, c.To); o != nil {
				return o
			}
		}
		if o := packages.JudgeLibrary(s.Versions, c.To); o != nil && len(in.storagesOf("rbd")) > 0 {
			return o
		}
	}
	// An older storage library cannot use RBD storages with tentacle's client.
	if _, behind := s.Upgrade.Find("libpve-storage-perl"); behind && in.step.To == "tentacle" {
		o := updatesFirst("libpve-storage-perl has an update, which the Ceph client may need in the tentacle release")
		return &o
	}
	return nil
}

func (in installer) download(host string, sources []pve.Source) module.Change {
	renames := repositoryRenames(sources, in.step.To)
	c := module.Change{
		ID: host + "/ceph-download", Host: host, Action: module.Update, Group: "download", Summary: fmt.Sprintf("download Ceph %s on %s", in.step.To, host),
		Prepares: true, Interim: true,
		Apply: func(ctx context.Context, t module.Target) error {
			if _, err := members.Exec(ctx, t, host, switchRepositories(renames)); err != nil {
				return fmt.Errorf("%s: cannot switch Ceph's repository: %s", host, said(err))
			}
			return in.fetch(ctx, t, host)
		},
	}
	if len(renames) > 0 {
		c.Before, c.After = map[string]any{"repository": renames[0].from}, map[string]any{"repository": renames[0].to}
		c.Undo = restoreRepositories(host, in.step.To)
	}
	return c
}

func refresh(ctx context.Context, t module.Target, host string) error {
	r, err := apt.Refresh(ctx, t, host)
	switch lost := apt.Unfetched(r); {
	case err != nil && strings.Contains(err.Error(), "Unauthorized"):
		return fmt.Errorf("%s: %w (each Ceph release has its own repository credentials: pvesubscription update --force)", host, err)
	case err != nil:
		return fmt.Errorf("%s: %w", host, err)
	case len(lost) > 0:
		return fmt.Errorf("%s: apt-get update: %s", host, strings.Join(lost, "; "))
	}
	return nil
}

func (in installer) fetch(ctx context.Context, t module.Target, host string) error {
	if err := refresh(ctx, t, host); err != nil {
		return err
	}
	s, err := readPackages(ctx, t, host)
	if err != nil {
		return err
	}
	return in.stock(ctx, t, host, s)
}

func (in installer) installation(host string, s packages.State) module.Change {
	return module.Change{
		ID: host + "/ceph-packages", Host: host, Action: module.Update, Group: "install", Summary: fmt.Sprintf("install Ceph %s on %s", in.step.To, host),
		Before: map[string]any{"ceph": s.Installed["ceph-common"]}, After: map[string]any{"ceph": in.step.To},
		Final: in.noWayBack(), Undoes: []string{host + "/ceph-download"},
		Slots: map[string]int{"install Ceph": 1}, // so that a bad package reaches one node
		Apply: func(ctx context.Context, t module.Target) error { return in.installOn(ctx, t, host) },
	}
}

// installOn starts the installation, or follows the one that an earlier run started.
func (in installer) installOn(ctx context.Context, t module.Target, host string) error {
	s, err := readPackages(ctx, t, host)
	if err != nil {
		return err
	}
	var active []string
	if _, installing := s.Running(upgradeJob); !installing {
		if len(in.step.Missing(s.Installed)) == 0 {
			return nil
		}
		if err = in.stock(ctx, t, host, s); err == nil {
			err = in.awaitHealthy(ctx, t)
		}
		if err == nil {
			err = in.watch.BeforeChange(ctx, t, host)
		}
		if err != nil {
			return module.Untouched(err)
		}
		active = slices.DeleteFunc(in.storagesOf("rbd", "cephfs"), func(id string) bool { return inactive(ctx, t, host, id) != nil })
	}
	c := apt.Get(slices.Concat(apt.InstallDownloadedOptions, []string{
		"-q", "-y", "-o", "DPkg::Lock::Timeout=300", "-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold",
		"dist-upgrade",
	})...)
	c.Script = keepRepositories + ` && "$@" && ` + apt.DropStock
	r, err := t.Detach(ctx, host, module.Job{Name: upgradeJob, ByName: true, Command: c, Timeout: time.Hour})
	if err != nil {
		return fmt.Errorf("%s: cannot install Ceph %s: %w", host, in.step.To, err)
	}
	if err := apt.Error(r, c); err != nil {
		return err
	}
	return awaitStorages(ctx, t, host, active)
}

// storagesOf are the ids of the storages of some types.
func (in installer) storagesOf(types ...string) (ids []string) {
	for _, s := range in.Storages {
		if slices.Contains(types, s.Type) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func inactive(ctx context.Context, t module.Target, host, id string) error {
	return storage.Active(ctx, id, []string{host}, t.Conn)[host]
}

// warnOfStorages repeats the check of awaitStorages for a run that resumes. It cannot know which storages worked before.
func (in installer) warnOfStorages(ctx context.Context, t module.Target, host string) {
	if len(in.batches()) == 0 {
		return
	}
	for _, id := range in.storagesOf("rbd", "cephfs") {
		if err := inactive(ctx, t, host, id); err != nil {
			in.warn(host, "storage %s does not work with the new client: %v (check: pvesm status)", id, err)
		}
	}
}

// awaitStorages verifies that Proxmox VE can use its storages with the new client. Ceph's health says nothing about that.
func awaitStorages(ctx context.Context, t module.Target, host string, ids []string) error {
	for _, id := range ids {
		err := t.WaitFor(ctx, module.Condition{
			Name: "storage " + id + " works on " + host + " with the new client", Timeout: 2 * time.Minute, Every: 3 * upgradePoll,
			Check: func(ctx context.Context) error { return inactive(ctx, t, host, id) },
		})
		if err != nil {
			return fmt.Errorf("%w (check: pvesm status; install the node's updates, then resume)", err)
		}
	}
	return nil
}
