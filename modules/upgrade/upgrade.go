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
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

//go:embed upgrade.md
var upgradeDoc string

type upgradeArgs struct {
	MaxAge      time.Duration `hcl:"max_age,optional" default:"1h" min:"1m" doc:"Refresh package lists that are older than this."`
	Hold        []string      `hcl:"hold,optional" doc:"Packages to put on hold. They stay held afterwards." example:"[\"pve-qemu-kvm\"]"`
	Removals    []string      `hcl:"allow_removals,optional" doc:"Exact names of packages that apt may remove." example:"[\"libfoo1\"]"`
	Repos       []string      `hcl:"allow_repositories,optional" doc:"Addresses of repositories that are not checked." example:"[\"http://mirror.example.com/pve\"]"`
	Other       []string      `hcl:"allow_other_versions,optional" doc:"Packages that may get another version if the planned or tested one is gone." example:"[\"libc6\"]"`
	MinFreeRoot int           `hcl:"min_free_root,optional" default:"2048" min:"0" doc:"MiB that must be free on /, besides the download."`
	MinFreeBoot int           `hcl:"min_free_boot,optional" default:"200" min:"0" doc:"MiB that must be free on /boot."`

	Rejected   []string `hcl:"allow_rejected,optional" doc:"Versions to unblock: a package, package=version, a rollback's run ID, \"kernel\" or \"all\"." example:"[\"pve-qemu-kvm\"]"`
	OldKernels bool     `hcl:"remove_old_kernels,optional" doc:"Purge old kernels first."`

	sameRelease bool `hcl:"-"`
}

// Traits implements traits.Declarer.
func (*upgradeArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 8, Effects: forecast.Installs | forecast.Upgrades}
}

var debianName = lazy.Compile(`^[a-z0-9][a-z0-9+.-]+$`)

// Validate checks names.
func (a *upgradeArgs) Validate() error {
	var errs []error
	for field, names := range map[string][]string{"hold": a.Hold, "allow_removals": a.Removals, "allow_other_versions": a.Other} {
		for i, name := range names {
			if !debianName.MatchString(name) {
				errs = append(errs, schema.At(fmt.Sprintf("%s[%d]", field, i), fmt.Errorf("%q is not a valid Debian package name", name)))
			}
		}
	}
	return errors.Join(errs...)
}

type upgradeOut struct {
	RebootRequired bool              `hcl:"reboot_required" doc:"Whether the host needs a reboot."`
	RebootReasons  []string          `hcl:"reboot_reasons" doc:"Why a reboot is needed."`
	Upgraded       map[string]string `hcl:"upgraded" doc:"The packages that this run installed, with their versions."`
	KeptFiles      []string          `hcl:"kept_files" doc:"Modified configuration files that were kept."`
	Pending        int               `hcl:"pending" doc:"Number of packages left to upgrade."`
	Kernel         string            `hcl:"kernel" doc:"The running kernel."`
	NextKernel     string            `hcl:"next_kernel" doc:"The kernel of the next boot."`
}

func upgradePackages() module.Module {
	return module.Define(module.Spec{
		Name: string(minorUpgrade), Summary: "Upgrade all packages of a host, and report whether it needs a reboot", Doc: upgradeDoc, Risk: module.RiskDisruptive,
		PinsPackages: true,
		Purpose:      module.Procedure,
	}, module.Funcs[upgradeArgs, upgradeOut]{
		Probes: func(t module.Target, _ upgradeArgs) []module.Probe {
			if b := t.Block(); b != nil && !b.Planning {
				return packageProbes(t)
			}
			return append(packageProbes(t), module.Probe{Host: t.Host().Name, Command: pkgarchive.Probe()})
		},
		Plan: planUpgrade,
		Read: readUpgrade,
	})
}

func (a upgradeArgs) limits() packages.Limits {
	return packages.Limits{
		Repositories: a.Repos, Removals: a.Removals, Holds: a.Hold, RemovesKernels: a.OldKernels, SameRelease: a.sameRelease,
		Reclaim: true, FreeRoot: int64(a.MinFreeRoot) * mib, FreeBoot: int64(a.MinFreeBoot) * mib,
	}
}

// The names of the jobs on a node, by which a later run finds them again. Job is that of the upgrade itself, and of its change.
const (
	Job          = packages.UpgradeJob
	configureJob = drainrecord.ConfigureJob
)

func planUpgrade(ctx context.Context, t module.Target, args upgradeArgs) ([]module.Change, error) {
	first := housekeeping{hold: args.Hold, allow: args.Rejected, removeKernels: args.OldKernels}
	return first.planBefore(ctx, t, func(s packages.State) ([]module.Change, error) { return planUpgradeOf(ctx, t, args, s) })
}

func planUpgradeOf(ctx context.Context, t module.Target, args upgradeArgs, s packages.State) ([]module.Change, error) {
	host := t.Host().Name
	if job, ok := s.Running(Job); ok {
		c := upgradeChange(t, args, s)
		c.Summary, c.Predicted = fmt.Sprintf("wait for the upgrade started by run %s", job.Run), "the upgrade is still running"
		c.Code = ""
		return []module.Change{c}, nil
	}
	var changes []module.Change
	if len(s.Unfinished) > 0 || s.Interrupted {
		changes = append(changes, configureChange(host, s))
	}
	changes = append(changes, planHolds(t, s)...)
	warnOfUnmatchedHolds(t, s, args.Hold)
	c := upgradeChange(t, args, s)
	if c.Predicted != "" || !s.Upgrade.Nothing() {
		forecast.Add(&c, args.demand(ctx, t, s, installsOnlyShownPackages(c, s)))
		if refusals := describeRollback(ctx, t, s, args.limits(), &c.Impact); len(refusals) > 0 {
			return nil, refusals
		}
		changes = append(changes, c)
	}
	if s.RolledBack() {
		t.Upgrade().NoteRolledBack(host)
	}
	if overtaken := s.Overtaken(); len(overtaken) > 0 {
		t.Warn(host, "newer versions were installed in the meantime and are kept: "+strings.Join(overtaken, ", "))
	}
	// The versions are pinned when they are first shown, unless the nodes are still to be compared.
	pin := func() {
		if (c.Predicted == "" || c.Code == reasons.AfterDownload) && !planned(t, forecast.Compares) {
			minorUpgrade.Pin(t, packages.Node{Name: host, State: s})
		}
	}
	if len(changes) == 0 {
		if kept := s.Upgrade.KeptBack; len(kept) > 0 && len(args.Hold) == 0 {
			t.Warn(host, "apt keeps back the updates of "+strings.Join(kept, ", ")+" (check: apt-mark showhold)")
		}
		reportListAge(t, s)
		pin()
		t.Record(host, module.RebootCheck{Reasons: packages.Texts(s.Boot.Reasons())})
		return nil, nil
	}
	objections := s.Objections(args.limits())
	if planned(t, forecast.Sources) {
		objections = objections.Except("sources", "release")
	}
	rs := append(together(t, host), refused(host, "upgrade "+host, objections)...)
	rs = append(rs, args.refuseQDeviceStop(ctx, t, "upgrade "+host, s.Upgrade)...)
	if !t.Performing() && !s.Upgrade.Nothing() {
		rs = append(rs, gates.RefuseInstallation(ctx, t, host, "upgrade "+host)...)
	}
	if s.ListAge > args.MaxAge && !planned(t, forecast.Sources|forecast.Downloads) {
		rs = append(rs, unsubscribed(host, "upgrade "+host, s, args.limits())...)
	}
	if len(rs) > 0 {
		return nil, rs
	}
	for _, text := range s.Warnings(args.limits()) {
		t.Warn(host, text)
	}
	pin()
	return changes, nil
}

// reportListAge says how old the lists are in which a plan has found no update.
func reportListAge(t module.Target, s packages.State) {
	if !t.Performing() && !s.Terms.Pinned && !t.Situation().Comparing {
		t.Output().Tell(t.Host().Name, "no updates to install; the package lists are "+old(s.ListAge))
	}
}

// together refuses a task that would upgrade several nodes of a cluster at once: packages restart corosync and pmxcfs.
func together(t module.Target, host string) module.Refusals {
	if t.Block() != nil || t.Cluster() == nil || !slices.Contains(t.Cluster().Nodes, host) {
		return nil
	}
	nodes := lists.Common(t.Tasks().TaskHosts(), t.Cluster().Nodes)
	if len(nodes) < 2 {
		return nil
	}
	return module.Refusals{{
		Host: host, Gate: "upgrade " + host, Saw: "the task would upgrade " + strings.Join(nodes, ", ") + " at the same time", Want: "one node of a cluster at a time",
		Look: "the hosts of the task", Fix: "put the task into a rolling block, or specify one node in the \"hosts\" argument",
	}}
}

// hasKnownVersions reports whether a change of packages is exact, even if it rests on an earlier task.
func hasKnownVersions(c forecast.Change) bool {
	return c.Predicted == "" || c.Code == reasons.AfterDownload || c.Code == reasons.AfterReboot
}

// afterDownload marks an upgrade that rests on an earlier task although its versions are known.
const afterDownload = "the packages are downloaded first"

// upgradeChange is the upgrade as far as it is known.
func upgradeChange(t module.Target, args upgradeArgs, s packages.State) module.Change {
	host := t.Host().Name
	c := module.Change{
		ID: host + "/" + Job, Host: host, Action: module.Update, Risk: module.RiskDisruptive,
		Apply: func(ctx context.Context, t module.Target) error { return args.upgrade(ctx, t) },
	}
	before, after := versions(s.Upgrade)
	effects := s.Effects()
	if len(effects) > 0 {
		after["effects"] = strings.Join(effects, "; ")
	}
	if reasons := packages.Texts(s.Expect()); len(reasons) > 0 && !s.Upgrade.Nothing() {
		after["restart"] = strings.Join(reasons, "; ")
	}
	c.Before, c.After, c.Varies, c.Intent = before, after, true, arriving(s.Upgrade)
	c.Impact = module.Impact{Packages: packageVersions(s.Upgrade), Effects: effects}
	c.Summary = "upgrade packages: " + s.Upgrade.Count()
	if m, ok := s.Upgrade.Find("pve-manager"); ok {
		c.Summary += fmt.Sprintf(", pve-manager %s to %s", m.From, m.To)
	}
	if tested := s.Terms.Tested; tested != nil && !s.Terms.Pinned &&
		(s.EstimatedFromStaging() || s.ListAge > args.MaxAge || refreshPlanned(t, host)) {
		if c.Predicted = testedFirst(s); s.Upgrade.Nothing() {
			c.Summary = "upgrade packages to the versions of " + tested.By
		}
		return c
	}
	switch {
	case planned(t, forecast.Sources) || refreshPlanned(t, host):
		c.Predicted = "the package lists are refreshed first, so the versions may differ"
	case s.ListAge > args.MaxAge:
		c.Predicted = "the package lists are " + old(s.ListAge)
	case len(s.Unfinished) > 0 || s.Interrupted:
		c.Predicted = "dpkg was interrupted: the remaining work is known after the repair"
	case pinUpdateMayChangeVersions(s):
		c.Predicted = blockedVersionsFirst
		c.Code = reasons.OutdatedPins
	case downloadPlanned(t):
		c.Predicted = afterDownload
		c.Code = reasons.AfterDownload
	}
	if c.Predicted != "" && s.Upgrade.Nothing() {
		c.Summary = "upgrade packages: the latest versions available at that time"
	}
	return c
}

// configureChange finishes what dpkg has begun. That is all that is done by itself (reference §7.3): what apt-get -f install would
// remove is for a person to judge.
func configureChange(host string, s packages.State) module.Change {
	names := map[string]any{}
	var list []string
	for _, b := range s.Unfinished {
		names[b.Name] = b.State
		list = append(list, b.Name)
	}
	what := "dpkg was interrupted"
	if len(list) > 0 {
		what = "not finished: " + strings.Join(list, ", ")
	}
	after, completed := map[string]any{}, forecast.Packages{}
	for _, name := range list {
		after[name], completed[name] = "installed", ""
	}
	return module.Change{
		ID: host + "/configure", Host: host, Summary: "complete the interrupted installation with dpkg --configure -a (" + what + ")", Action: module.Update, Risk: module.RiskDisruptive,
		Before: names, After: after, Varies: true, Intent: completed, Apply: configure,
	}
}

func readUpgrade(ctx context.Context, t module.Target, _ upgradeArgs) (upgradeOut, error) {
	out := upgradeOut{Upgraded: map[string]string{}, KeptFiles: []string{}, RebootReasons: []string{}}
	s, done, err := readOutcome(ctx, t)
	if err != nil {
		return out, err
	}
	needed, reasons := s.Boot.Reboot(packages.RebootAuto)
	out.RebootRequired, out.RebootReasons = needed, packages.Texts(reasons)
	out.Pending, out.Kernel, out.NextKernel = len(s.Offer.Installs), s.Boot.Running, s.Boot.Next()
	for _, c := range done.Packages {
		out.Upgraded[c.Name] = c.To
	}
	out.KeptFiles = append(out.KeptFiles, done.Kept...)
	return out, nil
}
