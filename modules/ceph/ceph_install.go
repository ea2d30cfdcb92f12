package ceph

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/releases"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed ceph_install.md
var installDoc string

// software is what to install, for ceph_install and ceph_init.
type software struct {
	Version        string        `hcl:"version,optional" doc:"The Ceph release (default: the cluster's, the runbook's, or Proxmox VE's)." example:"\"squid\""`
	Repository     string        `hcl:"repository,optional" oneof:"enterprise no-subscription test manual" doc:"The repository (default: the runbook's, or enterprise, which needs subscriptions)."`
	Experimental   bool          `hcl:"experimental,optional" doc:"Allow a technology preview."`
	InstallTimeout time.Duration `hcl:"install_timeout,optional" default:"30m" min:"1m" doc:"Time limit for each node's installation."`
}

// ChosenRelease implements ceph.Chooser.
func (s software) ChosenRelease() string { return s.Version }

// ChosenRepository implements ceph.Chooser.
func (s software) ChosenRepository() string { return s.Repository }

func (s software) validate() error {
	if known := releases.Ceph.Names(); s.Version != "" && !slices.Contains(known, s.Version) {
		return schema.At("version", fmt.Errorf("%q is not a release of Ceph that pxrun knows: %s. For a newer one, update pxrun",
			s.Version, strings.Join(known, ", ")))
	}
	return nil
}

type installArgs struct {
	software
}

// Traits implements traits.Declarer.
func (*installArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      2,
		Effects:   forecast.Ceph | forecast.Installs,
		DependsOn: []string{"node_join"},
		Part:      traits.BeforeRestore,
	}
}

// Validate checks the release.
func (a *installArgs) Validate() error { return a.validate() }

func cephInstall() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_install", Summary: "Install Ceph on nodes in parallel", Doc: installDoc, Scope: module.PerCluster,
	}, installing(func(ctx context.Context, t module.Target, w *world, args installArgs) ([]module.Change, error) {
		return w.done(t, w.install(t, hostsOf(t), args.software))
	}))
}

// install plans the installation on each host that lacks it. Nodes install beside each other.
func (w *world) install(t module.Target, hosts []string, s software) []module.Change {
	var changes []module.Change
	repository := s.Repository
	s.Repository = cmp.Or(repository, declaredRepository(t, ""))
	if s.Version == "" {
		s.Version = w.release(t, s.Repository)
		w.warnIfUnsupported(hosts, s.Version)
	}
	for _, host := range hosts {
		gate := "install Ceph on " + host
		if repository == "" {
			s.Repository = declaredRepository(t, host)
		}
		if !w.needInstall(host, gate) || !w.installable(host, gate, s) {
			continue
		}
		n := w.local[host]
		if n.Installed() {
			planned, _ := forecast.Last[forecast.CephRepository](w.earlier.On(host))
			if have := cmp.Or(string(planned), n.Repository); s.Repository != "manual" && have != "" && have != s.Repository {
				const says = `Ceph's repository is %s instead of %s. This task does not change the repository. ` +
					`To change it, put a "repository" task with ceph = %[2]q before this task`
				if repository == "" {
					w.warn(host, says, have, s.Repository)
				} else {
					w.find(host, "Ceph's repository", finding.Overruled, says, have, s.Repository)
				}
			}
			continue
		}
		if w.will.installed[host] {
			continue
		}
		if !n.Installing {
			w.checkSupply(t, host, gate, s)
		}
		if w.usesRBD() {
			w.checkClient(host, gate, w.comingClient(host, s))
		}
		changes = append(changes, w.installChange(host, s))
	}
	return w.plan(changes)
}

// warnIfUnsupported warns if a cluster's first installation gets a release whose support has ended, as status would right afterwards.
func (w *world) warnIfUnsupported(hosts []string, name string) {
	release := releases.Ceph.Named(name)
	end, err := time.Parse(time.DateOnly, release.End)
	hasCeph := func(node string) bool {
		return w.will.installed[node] || w.local[node] != nil && w.local[node].Installed()
	}
	if err != nil || len(hosts) == 0 || w.states[hosts[0]].Time.Before(end) || slices.ContainsFunc(w.nodes, hasCeph) {
		return
	}
	fix := "set \"version\" to choose a release"
	if next := releases.Ceph.Of(release.Major + 1); next.Default != "" {
		fix = fmt.Sprintf("to get %s, first upgrade the nodes to pve-manager %s or later", next.Name, next.Default)
	}
	w.warn("", "support for Ceph %s ended on %s; %s", name, release.End, fix)
}

// needInstall is need without the membership: packages do not ask for a cluster.
func (w *world) needInstall(host, gate string) bool {
	n, s := w.local[host], w.states[host]
	switch {
	case n == nil:
		return w.need(host, gate)
	case n.Err != nil:
		w.fail(n.Err)
	case s.Err != nil:
		w.fail(s.Err)
	case n.Unread["packages"] != "" || n.Unread["here"] != "" || n.Unread["installing"] != "":
		w.refuse(host, gate, fmt.Sprintf("cannot determine which packages are installed: %s%s%s", n.Unread["packages"], n.Unread["here"], n.Unread["installing"]),
			"a node that responds", "dpkg -l 'ceph*'", "")
	case !s.IsPVE():
		w.refuse(host, gate, "Proxmox VE is not installed", "a Proxmox VE node", "pveversion", "")
	default:
		return true
	}
	return false
}

// offers checks that the node's pveceph can install what is wanted.
func (w *world) offers(host, gate string, s software) bool {
	version, installed := w.states[host].Version(), w.states[host].Packages
	if s.Version == "" {
		w.refuse(host, gate, "the nodes have a Ceph release that pxrun does not support", "a supported release",
			"dpkg-query -W ceph-common", "run pveceph install on the node")
		return false
	}
	if offered := ceph.Offered(pve.Major(version), w.states[host].Arch); !slices.Contains(offered, s.Version) {
		w.refuse(host, gate, fmt.Sprintf("Ceph %s on Proxmox VE %s", s.Version, version),
			"one of "+strings.Join(offered, ", "), "pveversion", "set the argument \"version\" to a supported release")
		return false
	}
	has := func(f pve.Feature, what, otherwise string) bool {
		if f.Since == "" || f.In(installed) {
			return true
		}
		w.refuse(host, gate, what+" in "+f.Saw(installed), f.Want(), f.Look(), "upgrade the node, or "+otherwise)
		return false
	}
	release := releases.Ceph.Named(s.Version)
	if !has(ceph.Manager(release.Since), "Ceph "+s.Version+" is not supported", "set another version") {
		return false
	}
	if s.Repository == "manual" {
		return has(ceph.ManualRepository, `repository = "manual" is not supported`, "set another repository")
	}
	return s.Experimental || has(ceph.Manager(release.Stable), "Ceph "+s.Version+" is a technology preview", "set experimental = true")
}

// installable checks the release against Proxmox VE, against what is there, and against the other nodes.
func (w *world) installable(host, gate string, s software) bool {
	n := w.local[host]
	for _, node := range w.nodes {
		o := w.local[node]
		matters := node == host || o.Installed() || s.Version == "" // without a version, every client decides the release
		version := cmp.Or(o.Packages["ceph-common"], o.Packages["ceph-mon"])
		if matters && ceph.TooNew(version) && (s.Version != "" || !n.Installed()) {
			d := ceph.Newer(version)
			w.refuse(host, gate, d.Saw, d.Want, d.Look, d.Fix)
			return false
		}
	}
	if !n.Installed() && !w.offers(host, gate, s) {
		return false
	}
	have := n.Release()
	if n.Installed() && have != s.Version {
		w.refuse(host, gate, fmt.Sprintf("Ceph %s (%s) is installed", have, n.Packages["ceph-mon"]), "Ceph "+s.Version, "ceph-mon --version",
			"change the release with the runbook ceph_upgrade; or set the argument \"version\" to the installed release")
		return false
	}
	for _, other := range w.nodes {
		o := w.local[other]
		version := o.Packages["ceph-mon"]
		unlike := n.Installed() && pve.Major(version) != pve.Major(n.Packages["ceph-mon"]) // also for unknown releases
		if other != host && o.Err == nil && o.Installed() && (unlike || o.Release() != s.Version) {
			w.refuse(host, gate, fmt.Sprintf("%s has Ceph %s", other, cmp.Or(o.Release(), version)), "the same release on all nodes",
				"ceph-mon --version", "set the argument \"version\" to the installed release")
			return false
		}
	}
	if n.Flag && !n.Installing && n.Audit != "" {
		w.refuse(host, gate, "an installation was interrupted, and packages are half configured: "+oneLine(n.Audit), "a consistent package database", "dpkg --audit",
			"check which installation was interrupted, run dpkg --configure -a, then apply again")
		return false
	}
	return true
}

func (w *world) installChange(host string, s software) module.Change {
	n := w.local[host]
	c := module.Change{
		ID: host + "/" + kindInstall, Host: host, Action: module.Create, Group: kindInstall, Summary: fmt.Sprintf("install Ceph %s on %s", s.Version, host),
		AboutHost: true,
		Intent:    makes{kind: kindInstall, name: w.comingClient(host, s)},
		After:     map[string]any{"ceph": s.Version, "repository": s.Repository},
		Apply:     func(ctx context.Context, t module.Target) error { return s.install(ctx, t, host) },
	}
	switch {
	case n.Installing:
		c.Before = map[string]any{"state": "pveceph install is running"}
	case n.Flag:
		c.Summary = fmt.Sprintf("finish the installation of Ceph %s on %s", s.Version, host)
		c.Before = map[string]any{"state": ceph.InstallFlag + " was left behind by an installation that was interrupted"}
		c.Prose = []string{"state"}
	}
	enabled, _ := w.supplies[host].Newest("")
	if s.Repository != "manual" && (pve.RepoWish{Product: "ceph-" + enabled, Kind: n.Repository}).Mirrored(n.Sources) {
		remedy := `set repository = "manual" to keep the mirror`
		if !ceph.ManualRepository.In(w.states[host].Packages) {
			remedy = "to keep the mirror, install Ceph's packages with apt first"
		}
		w.warn(host, "Ceph's repository is a mirror, which pveceph replaces with the Proxmox repository; %s", remedy)
	}
	return c
}

// installScript answers every question before it is asked: apt by its own configuration, and by yes where that does not
// reach (reference §8.1). The exit status is that of pveceph.
const installScript = `# install Ceph without questions
cd / || exit 1
mkdir -p /run/pxrun || exit 1
printf '%s\n' 'APT::Get::Assume-Yes "true";' 'DPkg::Lock::Timeout "300";' >/run/pxrun/ceph-apt.conf || exit 1
APT_CONFIG=/run/pxrun/ceph-apt.conf; export APT_CONFIG
yes | pveceph install "$@"`

// install brings Ceph onto a node, from wherever it stands.
func (s software) install(ctx context.Context, t module.Target, host string) error {
	n, err := readNode(ctx, t, host)
	if err != nil {
		return err
	}
	if n.Installing {
		t.Log(host, "pveceph install is already running: waiting for it to finish")
		if n, err = s.awaitOther(ctx, t, host); err != nil {
			return err
		}
	}
	if n.Installed() {
		return s.rightRelease(n)
	}
	if n.Flag {
		if n.Audit != "" {
			return &module.Refusal{Host: host, Gate: "finish the installation of Ceph", Saw: oneLine(n.Audit), Want: "a consistent package database", Look: "dpkg --audit", Fix: "dpkg --configure -a"}
		}
		if err := run(ctx, t, host, "rm", "-f", ceph.InstallFlag); err != nil {
			return fmt.Errorf("%s: cannot remove %s: %w", host, ceph.InstallFlag, err)
		}
	}
	args := []string{"--version", s.Version, "--repository", s.Repository}
	if s.Experimental {
		args = append(args, "--allow-experimental", "1")
	}
	job := module.Job{Name: "ceph-install", Timeout: s.InstallTimeout, Command: transport.Command{
		Script: installScript, Argv: args, Mutates: true,
		Env: map[string]string{"DEBIAN_FRONTEND": "noninteractive", "DEBIAN_PRIORITY": "critical", "APT_LISTCHANGES_FRONTEND": "none", "NEEDRESTART_MODE": "l", "NEEDRESTART_SUSPEND": "1", "LC_ALL": "C"},
	}}
	r, err := t.Detach(ctx, host, job)
	if err != nil {
		return fmt.Errorf("%s: pveceph install: %w", host, err)
	}
	if n, err = readNode(ctx, t, host); err != nil {
		return err
	}
	if r.Exit != 0 || !n.Installed() {
		return fmt.Errorf("%s: pveceph install (exit %d): %s", host, r.Exit, whyNot(string(r.Stdout)+"\n"+string(r.Stderr), s.Repository))
	}
	return s.rightRelease(n)
}

func (s software) rightRelease(n *ceph.Node) error {
	if have := n.Release(); have != s.Version {
		return fmt.Errorf("%s: Ceph %s is installed, wanted %s (check: ceph-mon --version)", n.Host, have, s.Version)
	}
	return nil
}

func (s software) awaitOther(ctx context.Context, t module.Target, host string) (*ceph.Node, error) {
	var n *ceph.Node
	err := t.WaitFor(ctx, module.Condition{
		Name: "the installation on " + host + " finishes", Timeout: s.InstallTimeout, Every: 5 * time.Second,
		Check: func(ctx context.Context) error {
			var err error
			if n, err = readNode(ctx, t, host); err != nil {
				return err
			}
			if n.Installing {
				return errors.New("pveceph install is still running (check: pgrep -af 'pveceph install')")
			}
			return nil
		},
	})
	return n, err
}

// whyNot finds the line of apt and pveceph that explains a failure: their last one is often an afterthought.
func whyNot(out, repository string) string {
	last, told := "", ""
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		switch {
		case line == "":
			continue
		case strings.Contains(line, "401"):
			return line + ": the " + repository + ` repository needs a subscription; set repository = "no-subscription", or add a subscription to the node`
		case strings.HasPrefix(line, "E: ") && told == "":
			told = strings.TrimPrefix(line, "E: ")
		case strings.HasPrefix(line, "W: Failed to fetch") && told == "":
			told = strings.TrimPrefix(line, "W: ")
		}
		last = line
	}
	switch {
	case strings.Contains(out, "Do you want to continue?") && strings.Contains(out, "Abort."):
		return "apt asked whether to continue and got no answer"
	case told != "" && told != last:
		return told + "; " + last
	case last == "":
		return "no output, and Ceph is not installed"
	}
	return last
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
