package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The module major_download prepares the upgrade from Proxmox VE 8 to 9 while the node is still in service. It "stages"
// the upgrade: it writes the new apt sources to a separate folder, and downloads their packages. The node's own sources
// stay unchanged until major_install.
//
// A major.AptState therefore has two views: Live uses the node's own sources, and Staged uses the new ones.
// Its field Stage is unrelated. It counts the node's progress: Old, Switched (only the sources), Torn (partly installed), Installed, New.

//go:embed major_download.md
var majorDownloadDoc string

// MajorArgs are the arguments that major_download and major_install share.
type MajorArgs struct {
	Channel     string            `hcl:"channel,optional" doc:"The channel: enterprise, no-subscription or test (default: unchanged)." example:"\"no-subscription\""`
	Mirrors     map[string]string `hcl:"mirrors,optional" doc:"New mirror addresses for Debian 13, by current address." example:"{ \"file:/mnt/pve_bookworm\" = \"file:/mnt/pve_trixie\" }"`
	Removals    []string          `hcl:"allow_removals,optional" doc:"Manually installed packages that apt may remove." example:"[\"megacli\"]"`
	Repos       []string          `hcl:"allow_repositories,optional" doc:"Addresses of repositories that stay enabled, without a subscription check." example:"[\"https://packages.example.com/agent\"]"`
	Other       []string          `hcl:"allow_other_versions,optional" doc:"Packages that may get another version if the planned or tested one is gone." example:"[\"libc6\"]"`
	MaxAge      time.Duration     `hcl:"max_age,optional" default:"72h" min:"1m" doc:"Refresh package lists that are older than this."`
	MinFreeRoot int               `hcl:"min_free_root,optional" default:"5120" min:"0" doc:"MiB that must be free on /, besides the download."`
	MinFreeBoot int               `hcl:"min_free_boot,optional" default:"300" min:"0" doc:"MiB that must be free on /boot."`
}

var repositoryAddress = lazy.Compile(`^[a-z+]+:/\S+$`)

// Validate checks names and addresses.
func (a *MajorArgs) Validate() error {
	if !slices.Contains([]string{"", pve.RepoEnterprise, pve.RepoNoSubscription, pve.RepoTest}, a.Channel) {
		return schema.At("channel", fmt.Errorf("%q is not one of enterprise, no-subscription, test", a.Channel))
	}
	for _, from := range slices.Sorted(maps.Keys(a.Mirrors)) {
		for _, address := range []string{from, a.Mirrors[from]} {
			if !repositoryAddress.MatchString(address) {
				return schema.At("mirrors", fmt.Errorf("%q is not a valid repository address", pve.CanonicalURI(address)))
			}
		}
	}
	return (&upgradeArgs{Removals: a.Removals, Other: a.Other}).Validate()
}

func (a MajorArgs) limits() packages.Limits {
	return packages.Limits{Repositories: a.Repos, Removals: a.Removals, FreeRoot: int64(a.MinFreeRoot) * mib, FreeBoot: int64(a.MinFreeBoot) * mib}
}

const majorGate = "upgrade to Proxmox VE 9"

// majorDownloadModule declares the module's traits. MajorArgs cannot declare them, because major_install shares that
// type.
type majorDownloadModule struct{ module.Module }

// Traits implements traits.Declarer.
func (majorDownloadModule) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 10}
}

func majorDownload() module.Module {
	return majorDownloadModule{module.Define(module.Spec{
		Name: "major_download", Summary: "Simulate and download the upgrade to Proxmox VE 9, without installing it", Doc: majorDownloadDoc,
		Serves:  true, // this task alone is no reason for a rolling block to work on a node
		Purpose: module.Procedure,
	}, module.Funcs[MajorArgs, struct{}]{
		Probes: func(t module.Target, _ MajorArgs) []module.Probe { return aptStateProbes(t) },
		Plan:   planMajorDownload,
	})}
}

func aptStateProbes(t module.Target) []module.Probe {
	return []module.Probe{{Host: t.Host().Name, Command: major.AptProbe()}}
}

// readAptState reads both views, and limits their upgrades to the versions that the run has fixed.
func readAptState(ctx context.Context, t module.Target) (major.AptState, error) {
	s, err := readParsed(ctx, t, major.AptProbe(), major.ParseAptState)
	s.Live = majorUpgrade.LimitToRunVersions(t, t.Host().Name, s.Live)
	s.Staged = majorUpgrade.LimitToClusterVersions(t, t.Host().Name, s.Staged)
	return s, err
}

func readParsed[T any](ctx context.Context, t module.Target, c transport.Command, parse func(transport.Result) (T, error)) (T, error) {
	var none T
	r, err := members.Try(ctx, t, t.Host().Name, c)
	if err != nil {
		return none, err
	}
	return parse(r)
}

func planMajorDownload(ctx context.Context, t module.Target, args MajorArgs) ([]module.Change, error) {
	s, err := readAptState(ctx, t)
	if installationBegun := s.Stage > major.Switched; err != nil || installationBegun {
		return nil, err
	}
	sources, whyUnchecked, err := args.checkStaged(ctx, t, s)
	if downloadedAndChecked := whyUnchecked == ""; err != nil || downloadedAndChecked {
		return nil, err
	}
	host := t.Host().Name
	c := module.Change{
		ID: host + "/download", Host: host, Action: module.Update, CacheOnly: true, Predicted: whyUnchecked,
		Summary: "fetch the package lists of Proxmox VE 9, check the upgrade and download it",
		Apply: func(ctx context.Context, t module.Target) error {
			return module.Untouched(args.stageUpgrade(ctx, t, s.Live, sources)) // a failure leaves the node as it was
		},
	}
	return []module.Change{c}, nil
}

// checkStaged derives the new apt sources of a Proxmox VE 8 node, and checks the staged upgrade. If the upgrade must be
// staged first, whyUnchecked gives the reason. Otherwise it is empty, and nothing is left to download.
func (a MajorArgs) checkStaged(
	ctx context.Context, t module.Target, s major.AptState,
) (sources major.Sources, whyUnchecked string, err error) {
	if planned(t, forecast.Sources) {
		return sources, "an earlier task changes the repositories", nil
	}
	if sources, err = a.sources(t.Host().Name, s.Live); err != nil {
		return sources, "", err
	}
	isDownloaded := a.hasCurrentLists(s, sources) && s.Staged.IsDownloaded()
	switch {
	case !isDownloaded:
		return sources, "the packages are known after the Proxmox VE 9 package lists are fetched", nil
	case planned(t, forecast.Stages): // an earlier task of this plan prepares the node
		return sources, "the node is prepared first", nil
	}
	_, err = checkMajorUpgrade(ctx, t, s.Staged, a.limits(), slices.Concat(major.StagedOptions, apt.DownloadedListsOptions))
	return sources, "", err
}

// sources derives the apt sources of Proxmox VE 9 from the present ones. It refuses an enterprise repository without a
// subscription.
func (a MajorArgs) sources(host string, s packages.State) (major.Sources, error) {
	sources, err := major.NewSources(s, major.SourceChoices{Channel: a.Channel, Mirrors: a.Mirrors, Keep: a.Repos})
	if err != nil {
		return sources, &module.Refusal{Host: host, Gate: majorGate, Saw: err.Error(), Want: "repositories of Debian and Proxmox VE", Look: "apt-cache policy"}
	}
	s.Files = sources.Files
	refusals := unsubscribed(host, majorGate, s, a.limits())
	for _, r := range refusals { // WithFix changes r
		_ = module.WithFix(r, permit.Set("channel", "no-subscription").After("enter a subscription, or set "))
	}
	return sources, asError(refusals)
}

// hasCurrentLists reports whether the staged package lists were fetched from these sources, and are recent enough.
func (a MajorArgs) hasCurrentLists(s major.AptState, sources major.Sources) bool {
	versionsFixed := s.Staged.Terms.Pinned // newer lists would not change what the run installs
	return s.Fetched == sources.Digest() && (s.FetchedAge <= a.MaxAge || versionsFixed)
}

// checkMajorUpgrade refuses an upgrade that would not result in a complete Proxmox VE 9 node. options are the apt
// options with which the upgrade was simulated.
func checkMajorUpgrade(ctx context.Context, t module.Target, s packages.State, l packages.Limits, options []string) (major.Removals, error) {
	var relations major.Relations // they show which removed packages have a replacement
	if len(s.Upgrade.Removes) > 0 {
		var err error
		if relations, err = readParsed(ctx, t, major.RelationsProbe(s.Upgrade, options), major.ParseRelations); err != nil {
			return major.Removals{}, err
		}
	}
	removals := major.SortRemovals(s, relations)
	problems := major.JudgeUpgrade(s, relations, l, options)
	return removals, asError(refused(t.Host().Name, majorGate, problems))
}

// stageUpgrade fetches the package lists of Proxmox VE 9, checks the upgrade, and downloads it. live is apt's state with
// the node's own sources.
func (a MajorArgs) stageUpgrade(ctx context.Context, t module.Target, live packages.State, sources major.Sources) error {
	if refusals := refused(t.Host().Name, majorGate, major.PackageBlockers(live)); len(refusals) > 0 {
		return refusals
	}
	if err := fetchStaged(ctx, t, sources); err != nil {
		return err
	}
	state, err := readAptState(ctx, t)
	if err != nil {
		return err
	}
	if !hasPrescribedVersions(state.Staged) { // apt chooses the versions, so its simulation can be checked now
		if _, err := a.checkOrExpireLists(ctx, t, state.Staged, major.StagedOptions); err != nil {
			return err
		}
	}
	return a.downloadStagedPackages(ctx, t, state.Staged, sources)
}

// fetchStaged writes the new sources to the staging folder, and runs apt-get update for them. It finally writes
// major.FetchedFile, which marks the package lists as usable.
func fetchStaged(ctx context.Context, t module.Target, sources major.Sources) error {
	if err := writeStagedSources(ctx, t, sources); err != nil {
		return err
	}
	if err := updateStagedLists(ctx, t); err != nil {
		return err
	}
	return putText(ctx, t, major.FetchedFile, sources.Digest(), 0o600)
}

// writeStagedSources replaces the staged sources. That is safe even while an earlier run's apt-get update is still
// running, because it has already read its sources.
func writeStagedSources(ctx context.Context, t module.Target, sources major.Sources) error {
	if err := members.Do(ctx, t, t.Host().Name, transport.Command{Script: major.ClearStagedScript, Mutates: true}); err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(sources.Files)) {
		text := sources.Files[path]
		mode := fs.FileMode(0o644)
		if hasLogin := strings.Contains(text, "@"); hasLogin {
			mode = 0o600
		}
		if err := putText(ctx, t, major.StagedPath(path), text, mode); err != nil {
			return err
		}
	}
	return nil
}

// updateStagedLists runs apt-get update for the staged sources. If an earlier run's update is still running, it waits for
// that update first. A failure of apt becomes a refusal.
func updateStagedLists(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	update := apt.Get(slices.Concat(major.StagedOptions, []string{"-q", "--error-on=any", "update"})...)
	result, err := apt.Job(ctx, t, host, "major-update", update)
	if aptFailed := err != nil && result.Exit > 0; !aptFailed {
		return err
	}
	fix := permit.Text(
		"make sure that each repository serves trixie (see the \"mirrors\" argument), and that the archive keyrings are current")
	if len(unauthorized(string(result.Stdout)+"\n"+string(result.Stderr))) > 0 {
		fix = permit.Set("channel", "no-subscription").After("renew apt's credentials with pvesubscription update --force, or set ")
	}
	return module.WithFix(&module.Refusal{
		Host: host, Gate: majorGate, Saw: err.Error(), Want: "access to all Proxmox VE 9 repositories", Look: strings.Join(update.Argv, " "),
	}, fix)
}

// hasPrescribedVersions reports whether pxrun, and not apt, chooses the versions to install.
func hasPrescribedVersions(s packages.State) bool {
	fixedByRun := s.Terms.Pinned
	testedByOtherCluster := s.Terms.Tested != nil
	simulationSucceeded := s.Unknown == ""
	return fixedByRun || (testedByOtherCluster && simulationSucceeded)
}

// checkOrExpireLists checks the upgrade. A mirror may be the cause of a failure, so the next run must then fetch the
// package lists again.
func (a MajorArgs) checkOrExpireLists(ctx context.Context, t module.Target, s packages.State, options []string) (major.Removals, error) {
	removals, err := checkMajorUpgrade(ctx, t, s, a.limits(), options)
	if err != nil {
		expire := transport.Command{Argv: []string{"rm", "-f", major.FetchedFile}, Mutates: true}
		err = errors.Join(err, members.Do(ctx, t, t.Host().Name, expire))
	}
	return removals, err
}

func (a MajorArgs) downloadStagedPackages(ctx context.Context, t module.Target, staged packages.State, sources major.Sources) error {
	downloader := a.newDownloader()
	downloader.Lists = major.StagingDir + "/lists"
	downloader.Options = slices.Concat(major.StagedOptions, downloader.Options)
	downloader.Refresh = func(ctx context.Context) error { return fetchStaged(ctx, t, sources) }
	downloader.CheckUpgrade = func(ctx context.Context, s packages.State) error { return a.checkAndReportDownload(ctx, t, s) }
	_, err := downloader.Download(ctx, t, t.Host().Name, staged)
	return err
}

// newDownloader returns the settings that all downloads of a major upgrade share.
func (a MajorArgs) newDownloader() apt.Downloader {
	return apt.Downloader{Installer: majorUpgrade, Gate: majorGate, Job: "major-download", Options: []string{major.FixBroken}, Allow: a.Other}
}

// checkAndReportDownload checks the upgrade with the downloader's final versions, and tells the user what it does.
func (a MajorArgs) checkAndReportDownload(ctx context.Context, t module.Target, s packages.State) error {
	removals, err := a.checkOrExpireLists(ctx, t, s, slices.Concat(major.StagedOptions, apt.DownloadedListsOptions))
	if err != nil {
		return err
	}
	host := t.Host().Name
	t.Log(host, s.Upgrade.Count())
	if gone := slices.Concat(removals.Manual, removals.Unneeded); len(gone) > 0 {
		t.Warn(host, "the upgrade removes these packages without a replacement: "+strings.Join(gone, ", "))
	}
	return nil
}

func putText(ctx context.Context, t module.Target, path, text string, mode fs.FileMode) error {
	conn, err := t.Conn(ctx, t.Host().Name)
	if err != nil {
		return err
	}
	return conn.Put(ctx, transport.File{Path: path, Content: strings.NewReader(text), Size: int64(len(text)), Mode: mode})
}
