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

// This file "stages" the upgrade from Proxmox VE 8 to 9: it downloads it without touching the node's own apt sources.
//
//  1. Write the new sources to a staging folder, and fetch their package lists. major.StagedOptions point apt there,
//     and major.FetchedFile marks the lists as usable.
//  2. Check the upgrade that apt proposes. This is skipped if apt does not choose the versions, because the run has
//     fixed them or another cluster has tested them.
//  3. Download the packages, and check the upgrade with exactly those versions.

// stageUpgrade performs the three steps. live is apt's state with the node's own sources.
func (a MajorArgs) stageUpgrade(ctx context.Context, t module.Target, live packages.State, sources major.Sources) error {
	host := t.Host().Name
	if rs := refused(host, majorGate, major.PackageBlockers(live)); len(rs) > 0 {
		return rs
	}
	if err := fetchStaged(ctx, t, sources); err != nil {
		return err
	}
	s, err := readAptState(ctx, t)
	if err != nil {
		return err
	}
	staged := s.Staged // apt's state with the new sources
	versionsFixed := staged.Terms.Pinned
	simulated := staged.Unknown == ""
	followsTestedVersions := staged.Terms.Tested != nil && simulated
	if aptChoosesVersions := !versionsFixed && !followsTestedVersions; aptChoosesVersions {
		if _, err := a.checkOrExpireLists(ctx, t, staged, major.StagedOptions); err != nil {
			return err
		}
	}
	downloader := a.newDownloader()
	downloader.Lists = major.StagingDir + "/lists"
	downloader.Options = slices.Concat(major.StagedOptions, downloader.Options)
	downloader.Refresh = func(ctx context.Context) error { return fetchStaged(ctx, t, sources) }
	downloader.CheckUpgrade = func(ctx context.Context, s packages.State) error { return a.checkAndReportDownload(ctx, t, s) }
	_, err = downloader.Download(ctx, t, host, staged)
	return err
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

// newDownloader returns a downloader whose Fill fetches the packages. The caller sets two callbacks: Refresh fetches
// the package lists again, and Judge checks the resulting upgrade.
func (a MajorArgs) newDownloader() apt.Downloader {
	return apt.Downloader{Installer: majorUpgrade, Gate: majorGate, Job: "major-download", Options: []string{major.FixBroken}, Allow: a.Other}
}

// fetchStaged writes the new sources to the staging folder, and runs apt-get update for them.
func fetchStaged(ctx context.Context, t module.Target, sources major.Sources) error {
	host := t.Host().Name
	// An earlier run's apt-get update may still be running. It has already read its sources, and the job below waits for
	// it.
	if err := members.Do(ctx, t, host, transport.Command{Script: major.ClearStagedScript, Mutates: true}); err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(sources.Files)) {
		mode := fs.FileMode(0o644)
		if strings.Contains(sources.Files[path], "@") { // an address with a login
			mode = 0o600
		}
		if err := putText(ctx, t, major.StagedPath(path), sources.Files[path], mode); err != nil {
			return err
		}
	}
	update := apt.Get(slices.Concat(major.StagedOptions, []string{"-q", "--error-on=any", "update"})...)
	r, err := apt.Job(ctx, t, host, "major-update", update)
	if err != nil && r.Exit > 0 {
		fix := permit.Text(
			"make sure that each repository serves trixie (see the \"mirrors\" argument), and that the archive keyrings are current")
		if len(unauthorized(string(r.Stdout)+"\n"+string(r.Stderr))) > 0 {
			fix = permit.Set("channel", "no-subscription").Prefixed("renew apt's credentials with pvesubscription update --force, or set ")
		}
		return permit.WithFix(&module.Refusal{
			Host: host, Gate: majorGate, Saw: err.Error(), Want: "access to all Proxmox VE 9 repositories", Look: strings.Join(update.Argv, " "),
		}, fix)
	}
	if err != nil {
		return err
	}
	return putText(ctx, t, major.FetchedFile, sources.Digest(), 0o600)
}

func putText(ctx context.Context, t module.Target, path, text string, mode fs.FileMode) error {
	conn, err := t.Conn(ctx, t.Host().Name)
	if err != nil {
		return err
	}
	return conn.Put(ctx, transport.File{Path: path, Content: strings.NewReader(text), Size: int64(len(text)), Mode: mode})
}
