package system

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/releases"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed repository.md
var repositoryDoc string

type repositoryArgs struct {
	PVE         string   `hcl:"pve,optional" also:"pve-enterprise=enterprise pve-no-subscription=no-subscription pve-test=test pvetest=test" doc:"Proxmox VE repository (default: unchanged)." oneof:"enterprise no-subscription test"`
	Ceph        string   `hcl:"ceph,optional" doc:"Ceph repository (default: unchanged)." oneof:"enterprise no-subscription test"`
	CephRelease string   `hcl:"ceph_release,optional" doc:"Release (default: the one in use, or ceph_install's default)." example:"\"squid\""`
	Repos       []string `hcl:"allow_repositories,optional" doc:"URLs whose suite and subscription are not checked." example:"[\"http://mirror.example.com/pve\"]"`
	Update      bool     `hcl:"update,optional" doc:"Refresh the package lists after a change." default:"true"`
}

// Traits implements traits.Declarer.
func (repositoryArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 5, Effects: forecast.Sources}
}

// ChosenRelease implements ceph.Chooser.
func (a repositoryArgs) ChosenRelease() string { return a.CephRelease }

// ChosenRepository implements ceph.Chooser.
func (a repositoryArgs) ChosenRepository() string { return a.Ceph }

// Validate checks what belongs together.
func (a repositoryArgs) Validate() error {
	switch {
	case a.PVE == "" && a.Ceph == "":
		return errors.New("set the argument \"pve\", \"ceph\" or both")
	case a.Ceph == "" && a.CephRelease != "":
		return schema.At("ceph_release", errors.New("requires ceph"))
	case strings.Trim(a.CephRelease, "abcdefghijklmnopqrstuvwxyz") != "":
		return schema.At("ceph_release", fmt.Errorf("%q is not a valid release name", a.CephRelease))
	}
	return nil
}

type repositoryOut struct {
	Subscription string   `hcl:"subscription" doc:"One of active, notfound, invalid, expired."`
	Enabled      []string `hcl:"enabled" doc:"The enabled Proxmox repositories: URI, suite and component."`
}

func newRepository() module.Module {
	return module.Define(module.Spec{
		Name: "repository", Summary: "Choose the repositories of Proxmox VE and Ceph, and test them", Doc: repositoryDoc,
	}, module.Funcs[repositoryArgs, repositoryOut]{
		Probes: repositoryProbes,
		Plan:   planRepository,
		Read:   readRepository,
	})
}

var (
	sourceFilesRead = frame.Read{
		Name: "files", Seconds: 10,
		Command: `sh -c 'for f in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; ` +
			`do if [ -f "$f" ]; then grep -H "" "$f"; fi; done; true'`,
	}
	machineRead  = frame.Read{Name: "arch", Seconds: 5, Command: `uname -m`}
	productsRead = pve.PackagesRead("pve-manager", "ceph-mon", "ceph-osd", "ceph-mgr", "ceph-mds", "ceph-common")
)

// repositoryProbe reads apt's sources and what decides about them, in one round trip.
var repositoryProbe = frame.Command(45*time.Second,
	frame.Read{Name: "os", Family: forms.Packages, Seconds: 5, Command: `cat /etc/os-release`},
	sourceFilesRead,
	machineRead,
	pve.OriginsRead,
	productsRead,
	frame.Read{Name: "subscription", Seconds: 20, Command: `sh -c 'if [ -e /etc/subscription ]; then pvesubscription get; else echo "status: notfound"; fi'`},
	frame.Read{Name: "stale", Seconds: 10, Command: `sh -c 'l=$(stat -c %Y /var/lib/apt/lists || echo 0); c=$(stat -c %Y /etc/apt/sources.list /etc/apt/sources.list.d /etc/apt/sources.list.d/* 2>/dev/null | sort -n | tail -n 1); if [ "${c:-0}" -gt "$l" ]; then echo yes; else echo no; fi'`},
)

// repositoryState is what a host says about its repositories.
type repositoryState struct {
	codename     string
	arch         string
	files        pve.SourceFiles
	sources      []pve.Source // of the files, with what apt knows about them
	packages     map[string]string
	subscription string
	stale        bool // the sources are newer than the lists
}

func readRepositories(ctx context.Context, t module.Target) (repositoryState, error) {
	r, err := run(ctx, t, repositoryProbe)
	if err != nil {
		return repositoryState{}, fmt.Errorf("cannot inspect the repositories: %w", err)
	}
	return parseRepositories(r)
}

func parseRepositories(result transport.Result) (repositoryState, error) {
	frames, err := frame.Split(result, repositoryProbe)
	if err != nil {
		return repositoryState{}, fmt.Errorf("cannot inspect the repositories: %w", err)
	}
	for _, name := range []string{"os", "files", "stale"} {
		if frames.Get(name).RC != 0 {
			return repositoryState{}, fmt.Errorf("cannot inspect the repositories: reading %q failed: %s", name, oneLine(string(frames.Get(name).Text)))
		}
	}
	s := repositoryState{
		codename: pve.ParseOSRelease(frames.Get("os").Text).Codename, files: pve.ParseSourceFiles(frames.Get("files").Text),
		packages: pve.ParsePresentPackages(frames.Get("packages").Text), subscription: "unknown", stale: strings.TrimSpace(string(frames.Get("stale").Text)) == "yes",
	}
	s.arch = strings.TrimSpace(string(frames.Get("arch").Text))
	s.sources = s.files.Identify(pve.ParseIndexes(frames.Get("origins").Text))
	for line := range strings.Lines(string(frames.Get("subscription").Text)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), "status:"); ok && frames.Get("subscription").RC == 0 {
			s.subscription = strings.ToLower(strings.TrimSpace(value))
		}
	}
	return s, nil
}

func readRepository(ctx context.Context, t module.Target, _ repositoryArgs) (repositoryOut, error) {
	s, err := readRepositories(ctx, t)
	if err != nil {
		return repositoryOut{}, err
	}
	out := repositoryOut{Subscription: s.subscription, Enabled: []string{}}
	for _, e := range s.sources {
		if e.Enabled && e.Product() != "" && e.Product() != "debian" {
			out.Enabled = append(out.Enabled, shownSources(strings.Join(slices.Concat(e.URIs, e.Suites, e.Components), " ")))
		}
	}
	return out, nil
}

var cephDaemons = []string{"ceph-mon", "ceph-osd", "ceph-mgr", "ceph-mds"}

// wishes are what the arguments ask for on this host.
func (a repositoryArgs) wishes(s repositoryState) []pve.RepoWish {
	major := pve.Major(s.packages["pve-manager"])
	var wishes []pve.RepoWish
	if a.PVE != "" {
		wishes = append(wishes, pve.RepoWish{Product: "pve", Kind: a.PVE, Codename: s.codename, Major: major})
	}
	if a.Ceph != "" {
		wishes = append(wishes, pve.RepoWish{Product: "ceph-" + a.CephRelease, Kind: a.Ceph, Codename: s.codename, Major: major})
	}
	return wishes
}

// refuse is about what would end in a broken or half-way upgraded node.
func (a repositoryArgs) refuse(host string, s repositoryState) module.Refusals {
	var out module.Refusals
	add := func(saw, want, look, fix string) *module.Listed {
		return out.Add(&module.Refusal{Host: host, Gate: "choose the repositories", Saw: saw, Want: want, Look: look, Fix: fix})
	}
	major := pve.Major(s.packages["pve-manager"])
	want := releases.PVE.Of(major).Name
	switch {
	case major == 0:
		add("Proxmox VE is not installed", "a Proxmox VE node", "dpkg-query -W pve-manager", "")
		return out
	case want == "" || s.codename != want:
		d := packages.WrongRelease(strconv.Itoa(major), s.codename)
		add(d.Saw, d.Want, d.Look, d.Fix)
		return out
	}
	for _, e := range s.sources {
		if suite := e.WrongSuite(s.codename); suite != "" && !slices.ContainsFunc(a.Repos, e.At) {
			refusal := add(fmt.Sprintf("%s has %s enabled with the suite %s", e.File, e.Address(), suite),
				"the suites of "+s.codename+" only, because another suite would mix Debian releases at the next upgrade", "cat "+e.File,
				"change or disable that entry; a release upgrade is a separate procedure")
			module.Offer(refusal, permit.Attribute("allow_repositories").After("list the repository in "))
		}
	}
	enterprise := func(w pve.RepoWish) bool { return w.Kind == pve.RepoEnterprise && !w.Mirrored(s.files) }
	if slices.ContainsFunc(a.wishes(s), enterprise) && s.subscription != "active" {
		add("the subscription status is "+s.subscription, "an active subscription: without it the enterprise repositories return HTTP 401 and apt-get update fails",
			"pvesubscription get", `run pvesubscription set KEY, or choose the "no-subscription" repository`)
	}
	if client := s.packages["ceph-common"]; a.Ceph != "" && ceph.TooNew(client) {
		add("Ceph "+client+releases.Newer, "a known release", "dpkg-query -W ceph-common",
			"update pxrun, or remove the \"ceph\" argument from this task")
		return out
	}
	if offered := ceph.Offered(major, s.arch); a.Ceph != "" && !slices.Contains(offered, a.CephRelease) {
		add(fmt.Sprintf("ceph_release is %q", a.CephRelease),
			fmt.Sprintf("a Ceph release that Proxmox VE %d supports: %s", major, strings.Join(offered, ", ")), "",
			"correct ceph_release; for a newer release, update pxrun")
	}
	for _, name := range cephDaemons {
		if have := ceph.ReleaseOf(s.packages[name]); a.Ceph != "" && s.packages[name] != "" && have != a.CephRelease {
			have = cmp.Or(have, "a release that pxrun does not know")
			add(fmt.Sprintf("%s %s is installed, which is %s", name, s.packages[name], have), "the repository of the release that is installed", "dpkg-query -W ceph-mon ceph-osd", "set ceph_release to the installed release; a Ceph release upgrade is a separate procedure")
			break
		}
	}
	return out
}

func planRepository(ctx context.Context, t module.Target, a repositoryArgs) ([]module.Change, error) {
	module.ClaimOnHost(t, "repositories").Arguments(a, "pve", "ceph", "ceph_release")
	s, err := readRepositories(ctx, t)
	if err != nil {
		return nil, err
	}
	host := t.Host().Name
	if a.followsCeph() {
		a.CephRelease = findCephRelease(ctx, t, s)
	}
	if refusals := a.refuse(host, s); len(refusals) > 0 {
		return nil, refusals
	}
	after := pve.SourceFiles{}
	maps.Copy(after, s.files)
	for _, w := range a.wishes(s) {
		maps.Copy(after, w.Apply(after))
	}
	changes := fileChanges(host, s.files, after)
	refresh := a.Update && (len(changes) > 0 || s.stale)
	if refusals := a.judgeLeftOn(t, s, refresh); len(refusals) > 0 {
		return nil, refusals
	}
	if refresh {
		changes = append(changes, module.Change{
			ID: host + "/update", Host: host, Action: module.Update, Summary: "refresh the package lists",
			CacheOnly: true, Apply: refreshAndProve,
		})
	}
	if a.Ceph != "" && len(changes) > 0 {
		forecast.Add(&changes[0], forecast.CephRepository(a.Ceph))
	}
	return changes, nil
}

// judgeLeftOn is about enterprise repositories that the task leaves enabled without a subscription. It refuses them if
// the task's own refresh would fail, and otherwise warns.
func (a repositoryArgs) judgeLeftOn(t module.Target, s repositoryState, refresh bool) (out module.Refusals) {
	host := t.Host().Name
	fails := refresh && !t.Situation().Comparing
	for _, e := range s.sources {
		if !e.NeedsSubscription() || s.subscription == "active" || a.settles(e) {
			continue
		}
		saw := fmt.Sprintf("%s has an enterprise repository enabled, and the subscription status is %s", e.File, s.subscription)
		if !fails || apt.MayBeMended(t, host, e.File) || slices.ContainsFunc(a.Repos, e.At) {
			t.Warn(host, saw+": apt-get update will fail")
			continue
		}
		fix := "disable that entry, or run pvesubscription set KEY"
		if product, _, _ := strings.Cut(e.Product(), "-"); product == "pve" || product == "ceph" {
			fix = fmt.Sprintf(`add %s = "no-subscription" to this task, or run pvesubscription set KEY`, product)
		}
		refusal := out.Add(&module.Refusal{
			Host: host, Gate: "choose the repositories", Saw: saw, Want: "no repository that returns HTTP 401 to apt-get update",
			Look: "pvesubscription get", Fix: fix,
		})
		module.Offer(refusal, permit.List("allow_repositories", e.Address()))
	}
	return out
}

// settles reports whether the task decides about an entry.
func (a repositoryArgs) settles(e pve.Source) bool {
	return a.PVE != "" && e.Product() == "pve" || a.Ceph != "" && e.IsCeph()
}

func fileChanges(host string, before, after pve.SourceFiles) []module.Change {
	var changes []module.Change
	for _, path := range sortedPaths(after) {
		old, there := before[path]
		text := after[path]
		if old == text {
			continue
		}
		c := module.Change{
			ID: host + path, Host: host, Action: module.Update, Summary: "change " + path, Before: shownSources(old), After: shownSources(text),
			Intent: forecast.Path{File: path},
			Apply: func(ctx context.Context, t module.Target) error {
				conn, err := t.Conn(ctx, host)
				if err != nil {
					return err
				}
				mode := fs.FileMode(0o644)
				if there {
					mode = 0 // it may hold a login, and was made readable for whom it should be
				}
				return conn.Put(ctx, transport.File{Path: path, Mode: mode, Content: strings.NewReader(text), Size: int64(len(text))})
			},
		}
		if !there {
			c.Action, c.Summary, c.Before = module.Create, "write "+path, nil
		}
		changes = append(changes, c)
	}
	return changes
}

// loginInURI is a name and a password in the address of a repository.
var loginInURI = lazy.Compile(`(://)[^/@\s]+@`)

// shownSources is a file of sources as plans and journals may have it.
func shownSources(text string) string { return loginInURI.ReplaceAllString(text, "${1}(secret)@") }

func sortedPaths(files pve.SourceFiles) []string { return slices.Sorted(maps.Keys(files)) }

// refreshAndProve refreshes the lists. What apt only warns of is an error too: the lists would be those of before.
func refreshAndProve(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	r, err := apt.Refresh(ctx, t, host)
	switch {
	case err != nil && strings.Contains(err.Error(), "401") && strings.Contains(err.Error(), "enterprise.proxmox.com"):
		return fmt.Errorf("an enterprise repository returns HTTP 401: the node has no valid subscription for it (check: pvesubscription get): %w", err)
	case err != nil:
		return err
	}
	if failed := apt.Unfetched(r); len(failed) > 0 {
		return errors.Join(fmt.Errorf("apt-get update succeeded but could not fetch all package lists: %s", strings.Join(failed, "; ")), apt.Mark(ctx, t, host, false))
	}
	return nil
}
