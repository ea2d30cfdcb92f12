package apt

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Installer is the name of a module that upgrades to the exact versions of its run.
type Installer string

// LimitToRunVersions returns the state of a host under the terms of the run.
func (in Installer) LimitToRunVersions(t module.Target, host string, s packages.State) packages.State {
	set, pinned := t.Upgrade().PinnedPackages(string(in), host)
	terms := packages.Constraints{Pinned: pinned}
	for _, v := range set {
		terms.Set = append(terms.Set, packages.Change{Name: v.Package, From: v.Before, To: v.After})
	}
	if tested := t.Upgrade().TestedPackages(); tested != nil {
		terms.Tested = &packages.Tested{
			By: tested.By, Versions: tested.Versions, Kernels: tested.Kernels,
			Sources: tested.Sources, Repositories: tested.Repositories,
		}
	}
	return s.Under(terms)
}

// LimitToClusterVersions is LimitToRunVersions for a host that has just fetched its lists. If other nodes of its cluster have a set
// already, it is limited to
// their versions: something newer may have been published since.
func (in Installer) LimitToClusterVersions(t module.Target, host string, s packages.State) packages.State {
	bound := in.LimitToRunVersions(t, host, s)
	if bound.Terms.Pinned || bound.Terms.Tested != nil || t.Cluster() == nil || !slices.Contains(t.Cluster().Nodes, host) {
		return bound
	}
	peers := &packages.Tested{Versions: map[string]string{}}
	ahead := false
	for _, node := range t.Cluster().Nodes {
		set, _ := t.Upgrade().PinnedPackages(string(in), node)
		for _, v := range set {
			if c, offered := s.Upgrade.Find(v.Package); offered && v.After != "" && !packages.AtLeast(v.After, c.To) {
				peers.By, peers.Versions[v.Package], ahead = node, v.After, true
			} else if v.After != "" && v.Before == "" && !offered && s.Versions[v.Package] == "" {
				peers.Versions[v.Package] = v.After
			}
		}
	}
	if !ahead {
		return bound
	}
	return s.Under(packages.Constraints{Tested: peers})
}

// Pin makes the upgrades of some hosts terms of the run. Those that are pinned already, or not known exactly, are left out.
func (in Installer) Pin(t module.Target, nodes ...packages.Node) {
	in.record(t, slices.DeleteFunc(slices.Clone(nodes), func(n packages.Node) bool {
		return n.Terms.Pinned || n.EstimatedFromStaging() || n.Unknown != "" || n.Interrupted || len(n.Unfinished) > 0
	})...)
}

func (in Installer) record(t module.Target, nodes ...packages.Node) {
	sets := map[string][]module.Version{}
	for _, n := range nodes {
		sets[n.Name] = nil
		for _, c := range n.Set() {
			sets[n.Name] = append(sets[n.Name], module.Version{Package: c.Name, Before: c.From, After: c.To})
		}
	}
	if len(sets) > 0 {
		t.Upgrade().PinPackages(string(in), sets)
	}
}

const (
	archivesDir = "/var/cache/apt/archives"
	pinsFile    = packages.StockDir + "/pins"
)

// DownloadedListsOptions make apt see the lists and pins of the stock. Its binary caches are left alone: they belong to the live lists.
var DownloadedListsOptions = []string{
	"-o", "Dir::State::Lists=" + packages.StockDir + "/lists", "-o", "Dir::Etc::Preferences=" + pinsFile,
	"-o", "Dir::Cache::pkgcache=", "-o", "Dir::Cache::srcpkgcache=",
}

// cachedLists are DownloadedListsOptions with a binary cache in the stock. apt writes that file, so a plan must not use them.
var cachedLists = slices.Concat(DownloadedListsOptions, []string{"-o", "Dir::Cache::pkgcache=" + packages.StockDir + "/pkgcache.bin"})

// InstallDownloadedOptions are the options with which dist-upgrade installs the set that Downloader.Download has returned.
var InstallDownloadedOptions = slices.Concat(cachedLists, []string{"-o", "Dir::Cache::archives=" + packages.StockDir + "/archives"})

// DropStock is the command that removes the stock.
const DropStock = "rm -rf " + packages.StockDir

// Downloader puts aside on a host what the installation of its set needs.
type Downloader struct {
	Installer Installer
	// Gate names refusals, Job the download.
	Gate, Job string
	// Lists is the folder of the package lists, if not apt's own. Options are those that apt needs with them.
	Lists   string
	Options []string
	// Hold are packages that stay as they are, Allow those that may get another version than the run's.
	Hold, Allow []string
	// Refresh fetches the lists again.
	Refresh func(context.Context) error
	// CheckUpgrade objects to the upgrade that apt has worked out, before anything is downloaded.
	CheckUpgrade func(context.Context, packages.State) error
	// Open leaves a set that is not pinned yet unpinned: the nodes are still to be compared.
	Open bool
}

// Download has apt work out the set of a bound state, refuses other versions, and downloads. The state that it returns has exactly
// the upgrade that dist-upgrade makes with InstallDownloadedOptions. Nothing is installed.
func (k Downloader) Download(ctx context.Context, t module.Target, host string, s packages.State) (packages.State, error) {
	k.Open = k.Open && !s.Terms.Pinned && s.Terms.Tested == nil
	if k.Open {
		k.Hold = nil
	}
	next, err := k.fill(ctx, t, host, s)
	if err != nil && strings.Contains(err.Error(), " 404 ") && !k.Open {
		// The lists name archives that the repository has dropped. New ones tell what it has instead.
		if err := k.Refresh(ctx); err != nil {
			return s, err
		}
		next, err = k.fill(ctx, t, host, s)
	}
	return next, err
}

func (k Downloader) fill(ctx context.Context, t module.Target, host string, s packages.State) (packages.State, error) {
	next, err := k.resolve(ctx, t, host, s)
	if err != nil {
		return s, err
	}
	if err := k.CheckUpgrade(ctx, next); err != nil {
		return s, err
	}
	digest := packages.Digest(next.Set())
	if !k.Open && (!s.Terms.Pinned || digest != packages.Digest(s.Set())) {
		k.Installer.record(t, packages.Node{Name: host, State: next})
	}
	if len(next.Missing) > 0 {
		t.Log(host, fmt.Sprintf("%s to download, %s", packages.Count(len(next.Missing)), packages.Bytes(next.Download())))
		if err := k.downloadArchives(ctx, t, host, s); err != nil {
			return s, err
		}
	}
	switch {
	case next.Upgrade.Nothing() && len(s.Unfinished) == 0:
		_, err = members.Exec(ctx, t, host, transport.Command{Script: DropStock, Mutates: true})
	case !s.IsDownloaded() || digest != s.Stock:
		_, err = members.Exec(ctx, t, host, keepArchives(digest, next.Upgrade.Installs))
	}
	next.Missing, next.Stock = nil, digest
	return next, err
}

// downloadArchives first waits for a download that is still running. An older pxrun may have started it with other options.
func (k Downloader) downloadArchives(ctx context.Context, t module.Target, host string, s packages.State) error {
	options := []string{"-y", "-q", "-o", lockTimeout, "--download-only", "dist-upgrade"}
	c := Get(slices.Concat(k.Options, cachedLists, options)...)
	if _, running := s.Running(k.Job); running {
		if _, err := t.Detach(ctx, host, module.Job{Name: k.Job, ByName: true, Command: c, Timeout: limitOf(ctx)}); err != nil {
			return err
		}
	}
	_, err := Job(ctx, t, host, k.Job, c)
	return err
}

// resolve asks apt what it would do under the pins.
func (k Downloader) resolve(ctx context.Context, t module.Target, host string, s packages.State) (packages.State, error) {
	pins := s.Pins(k.Hold)
	put, err := members.Exec(ctx, t, host, k.putPins(pins, s))
	if err != nil {
		return s, fmt.Errorf("cannot save the run's package lists: %w\n  no package is left half installed; check: df -h %s", err, path.Dir(packages.StockDir))
	}
	trimmed := strings.Contains(string(put.Stdout), "trimmed")
	command := k.rememberedSimulation()
	if trimmed { // with these short lists, apt costs less than checking its inputs
		command = k.simulation()
	}
	sim, err := runSimulation(ctx, t, host, command)
	if trimmed && (err != nil || !k.confirms(s, sim)) {
		restore := transport.Command{Script: restoreLists(packages.StockDir), Mutates: true}
		if _, err := members.Exec(ctx, t, host, restore); err != nil {
			return s, fmt.Errorf("cannot restore the run's package lists: %w", err)
		}
		sim, err = runSimulation(ctx, t, host, k.rememberedSimulation())
	}
	if err != nil {
		return s, err
	}
	if err := k.refuse(t, host, s, s.Deviations(pins, sim)); err != nil {
		return s, err
	}
	next := s.Resolved(sim)
	if next.Missing, err = k.listMissing(ctx, t, host, s, sim); err != nil {
		return s, err
	}
	k.warn(t, host, s, sim)
	return next, nil
}

func runSimulation(ctx context.Context, t module.Target, host string, c transport.Command) (packages.Simulation, error) {
	r, err := members.Exec(ctx, t, host, c)
	if err != nil {
		return packages.Simulation{}, fmt.Errorf("cannot simulate the upgrade to the planned versions: %w", cmp.Or(Error(r, c), err))
	}
	return packages.ParseSimulation(string(r.Stdout))
}

// putPins writes the pins, before the host's own. A stock that has another set is begun anew, with a copy of the lists.
// Translated descriptions are left out: they decide nothing, and slow down the building of the cache.
func (k Downloader) putPins(pins packages.Pins, s packages.State) transport.Command {
	script := "# pin the versions of the run\nset -e\numask 022\n"
	if !s.IsDownloaded() {
		script += "[ ! -e " + packages.StockDir + " ] || " + DropStock + `
mkdir -p ` + packages.StockDir + `/lists/partial ` + packages.StockDir + `/archives/partial
set --
for f in ` + shellescape.Quote(cmp.Or(k.Lists, listsDir)) + `/*_*; do
	case $f in *_i18n_Translation-*) continue ;; esac
	if [ -f "$f" ]; then set -- "$@" "$f"; fi
done
[ $# = 0 ] || cp -p "$@" ` + packages.StockDir + `/lists/
`
		if k.trimmable(s) {
			script += "set -- " + shellescape.QuoteCommand(newPackages(s)) + "\n"
			script += trimLists(packages.StockDir, "/var/lib/dpkg/status")
		}
	}
	script += reportTrimmed(packages.StockDir)
	script += "cat >" + pinsFile + "\nif [ -f /etc/apt/preferences ]; then cat /etc/apt/preferences >>" + pinsFile + "; fi\n"
	return transport.Command{Script: script, Stdin: []byte(pins.String()), Mutates: true, Timeout: simulateLimit}
}

// query is an apt-get on the stock's lists that takes no lock.
func (k Downloader) query(args ...string) transport.Command {
	c := Get(slices.Concat([]string{"-o", "Debug::NoLocking=1"}, k.Options, cachedLists, args)...)
	c.Timeout = 2 * simulateLimit
	return c
}

func (k Downloader) simulation() transport.Command {
	return k.query("-s", "-q", "-o", "Dir::Log::Planner=", "dist-upgrade")
}

// rememberedSimulation reuses apt's last answer if no input has changed. Options may name inputs that the digest does not cover.
func (k Downloader) rememberedSimulation() transport.Command {
	c := k.simulation()
	if len(k.Options) == 0 {
		c.Script, c.Argv = packages.Remembered(packages.StockDir, shellescape.QuoteCommand(c.Argv)), nil
	}
	return c
}

// listMissing returns the archives that a simulated upgrade has to download. It asks apt only if the state does not say.
func (k Downloader) listMissing(
	ctx context.Context, t module.Target, host string, s packages.State, sim packages.Simulation,
) ([]packages.Archive, error) {
	if s.IsDownloaded() {
		return nil, nil
	}
	if missing, known := s.AllMissing(sim.Installs); known {
		return missing, nil
	}
	c := k.query("-y", "-qq", "--print-uris", "dist-upgrade")
	r, err := members.Exec(ctx, t, host, c)
	if err != nil {
		return nil, fmt.Errorf("cannot list the package files to download: %w", cmp.Or(Error(r, c), err))
	}
	return packages.ParseURIs(string(r.Stdout)), nil
}

// keepArchives links the archives into the stock. Those of a repository in a local folder are not in the cache.
func keepArchives(digest string, installs []packages.Change) transport.Command {
	c := transport.Command{
		Argv: []string{digest}, Mutates: true, Timeout: 10 * time.Minute,
		Script: shellfile.Fill(keepArchivesFile,
			"archives_dir", archivesDir, "stock_dir", packages.StockDir, "stock_file", packages.StockFile) + "\n",
	}
	for _, p := range installs {
		c.Argv = append(c.Argv, p.File())
	}
	return c
}

//go:embed keep_archives.sh
var keepArchivesFile string

func (k Downloader) refuse(t module.Target, host string, s packages.State, all []packages.Deviation) error {
	var saw, names []string
	for _, d := range all {
		if slices.Contains(k.Allow, d.Name) {
			t.Warn(host, "allowed by allow_other_versions: "+d.Text)
			continue
		}
		saw, names = append(saw, d.Text), append(names, d.Name)
	}
	if len(names) == 0 {
		return nil
	}
	r := module.WithOverride(&module.Refusal{
		Host: host, Gate: k.Gate, Saw: strings.Join(saw, "; "), Want: "the versions that were planned for this run",
		Look: "apt-cache policy " + names[0], Fix: "start a new run, which uses the versions that are available now",
	}, permit.List("allow_other_versions", slices.Concat(k.Allow, names)...))
	if tested := s.Terms.Tested; tested != nil && tested.Kernels != nil {
		r.Want = "the versions that were booted and tested on " + tested.By
		r.Fix = "upgrade and reboot " + tested.By + " first, or use a mirror that keeps old versions"
		if tested.OtherRepository {
			r.Fix += fmt.Sprintf(". That cluster uses %s and this node uses %s, so they may never get the same versions",
				strings.Join(tested.Repositories, ", "), strings.Join(s.Repositories(), ", "))
		}
	}
	return r
}

// WarnOfUnlike says where the cluster that has tested the versions differs from a host, and what follows from that.
func WarnOfUnlike(t module.Target, host string, s packages.State) {
	if s.Terms.Tested == nil {
		return
	}
	for _, note := range s.Terms.Tested.Notes {
		t.Warn(host, note)
	}
}

// warn names what the upgrade does not do although the terms have it, and what it does untested.
func (k Downloader) warn(t module.Target, host string, s packages.State, sim packages.Simulation) {
	var kept, untested []string
	for _, c := range s.Upgrade.Installs {
		if slices.Contains(sim.KeptBack, c.Name) && !slices.Contains(slices.Concat(k.Hold, s.Held), c.Name) {
			kept = append(kept, c.Name)
		}
	}
	if len(kept) > 0 {
		t.Warn(host, "these packages are kept back by apt and not upgraded: "+strings.Join(kept, ", "))
	}
	tested := s.Terms.Tested
	if s.Terms.Pinned || tested == nil || tested.Kernels == nil {
		return
	}
	for _, c := range sim.Installs {
		if tested.Versions[c.Name] == "" {
			untested = append(untested, c.Name)
		}
	}
	WarnOfUnlike(t, host, s)
	if len(untested) > 0 {
		t.Warn(host, "these packages are upgraded without a test, because "+tested.By+" does not have them: "+strings.Join(untested, ", "))
	}
}
