package upgrade

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Before a node is upgraded from Proxmox VE 8 to 9, pxrun checks and downloads the new packages. The node's own apt
// sources stay as they are meanwhile: the new sources go into a staging folder, and major.StagedOptions point apt there.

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
	return permit.WithFix(&module.Refusal{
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
