package upgrade

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed packages_download.md
var downloadDoc string

type downloadArgs struct {
	MaxAge      time.Duration `hcl:"max_age,optional" default:"1h" min:"1m" doc:"Refresh package lists that are older than this."`
	Repos       []string      `hcl:"allow_repositories,optional" doc:"Addresses of repositories that are not checked." example:"[\"http://mirror.example.com/pve\"]"`
	Other       []string      `hcl:"allow_other_versions,optional" doc:"Packages that may get another version if the planned or tested one is gone." example:"[\"libc6\"]"`
	Hold        []string      `hcl:"hold,optional" doc:"Packages to hold, as in the upgrade task. They may differ from a staging cluster's versions."`
	MinFreeRoot int           `hcl:"min_free_root,optional" default:"2048" min:"0" doc:"MiB that must be free on /, besides the download."`

	Rejected   []string `hcl:"allow_rejected,optional" doc:"Versions to unblock, as in the upgrade module."`
	OldKernels bool     `hcl:"remove_old_kernels,optional" doc:"Purge old kernels first."`
}

// Traits implements traits.Declarer.
func (downloadArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 13, Effects: forecast.Downloads}
}

type downloadOut struct {
	Pending  map[string]string `hcl:"pending" doc:"The packages that an upgrade would install, with their versions."`
	Download int               `hcl:"download" doc:"MiB still to download."`
}

func packagesDownload() module.Module {
	return module.Define(module.Spec{
		Name: "packages_download", Summary: "Download the package lists and the packages of an upgrade", Doc: downloadDoc,
		Serves:  true,
		Purpose: module.Procedure,
	}, module.Funcs[downloadArgs, downloadOut]{
		Probes: func(t module.Target, _ downloadArgs) []module.Probe { return packageProbes(t) },
		Plan:   planDownload,
		Read: func(ctx context.Context, t module.Target, a downloadArgs) (downloadOut, error) {
			out := downloadOut{Pending: map[string]string{}}
			s, err := readPackagesOf(ctx, t, t.Host().Name, a.Hold...)
			if err != nil {
				return out, err
			}
			for _, c := range s.Upgrade.Installs {
				out.Pending[c.Name] = c.To
			}
			out.Download = int((s.Download() + mib - 1) / mib)
			return out, nil
		},
	})
}

func (a downloadArgs) limits() packages.Limits {
	return packages.Limits{Reclaim: true, Repositories: a.Repos, FreeRoot: int64(a.MinFreeRoot) * mib}
}

func planDownload(ctx context.Context, t module.Target, args downloadArgs) ([]module.Change, error) {
	first := housekeeping{hold: args.Hold, allow: args.Rejected, removeKernels: args.OldKernels}
	return first.planBefore(ctx, t, func(s packages.State) ([]module.Change, error) {
		changes, err := planDownloadOf(ctx, t, args, s)
		return append(planHoldsBeforeUpgrade(t, s), changes...), err
	})
}

func planDownloadOf(ctx context.Context, t module.Target, args downloadArgs, s packages.State) ([]module.Change, error) {
	host := t.Host().Name
	if !t.Performing() {
		apt.WarnOfUnlike(t, host, s)
	}
	const gate = "download packages"
	if !s.Interrupted && !planned(t, forecast.Sources) {
		if rs := refused(host, gate, s.Objections(args.limits()).Only("sources")); len(rs) > 0 {
			return nil, rs
		}
	}
	c := module.Change{ID: host + "/download", Host: host, Action: module.Update, CacheOnly: true, Apply: func(ctx context.Context, t module.Target) error {
		return module.Untouched(args.download(ctx, t, host, gate)) // it only fills apt's cache
	}}
	switch {
	case planned(t, forecast.Sources):
		c.Summary, c.Predicted = "refresh the package lists and download updates", "an earlier task changes the repositories"
	case s.ListAge > args.MaxAge:
		c.Summary, c.Predicted = "refresh the package lists and download updates", "the package lists are "+old(s.ListAge)+": updates are known after the refresh"
		if rs := unsubscribed(host, gate, s, args.limits()); len(rs) > 0 {
			return nil, rs
		}
	case pinUpdateMayChangeVersions(s):
		c.Summary, c.Predicted = "download updates", blockedVersionsFirst
		c.Code = reasons.OutdatedPins
	case s.EstimatedFromStaging(): // described below
	case len(anotherRelease(s)) > 0:
		return nil, refused(host, gate, anotherRelease(s))
	case len(s.Missing) > 0 && !s.Interrupted:
		if rs := refused(host, gate, s.Objections(args.limits()).Only("space")); len(rs) > 0 {
			return nil, rs
		}
		c.Volatile = packages.Count(len(s.Missing)) + ", " + packages.Bytes(s.Download()) // apt's cache may fill or be cleaned
		c.Summary = "download " + c.Volatile
	case !s.Upgrade.Nothing() && !s.IsDownloaded() && !s.Interrupted:
		c.Summary = "keep " + packages.Count(len(s.Upgrade.Installs)) + " for the upgrade, even if newer versions are published"
	default:
		if s.Unknown != "" && !s.Interrupted && len(s.Unfinished) == 0 {
			return nil, asError(refused(host, gate, s.Objections(args.limits()).Only("dpkg")))
		}
		return nil, nil
	}
	if s.Terms.Tested != nil && !s.Terms.Pinned {
		c.Summary, c.Predicted = "download the versions that "+s.Terms.Tested.By+" has tested", testedFirst(s)
		c.Code = ""
	}
	c.Before, c.After = versions(s.Upgrade)
	c.Varies, c.Impact.Packages = true, packageVersions(s.Upgrade)
	return []module.Change{c}, nil
}

// anotherRelease objects to a pending upgrade that leaves the installed release.
func anotherRelease(s packages.State) packages.Objections {
	if s.Upgrade.Nothing() {
		return nil
	}
	return s.Objections(packages.Limits{}).Only("release")
}

// download fetches the lists when they are old, and then what an upgrade needs. Nothing is installed.
func (a downloadArgs) download(ctx context.Context, t module.Target, host, gate string) error {
	s, err := readRefreshed(ctx, t, host, a.Hold...)
	if err != nil {
		return err
	}
	if s.ListAge > a.MaxAge {
		if err := refreshLists(ctx, t, host, gate); err != nil {
			return err
		}
		if s, err = readRefreshed(ctx, t, host, a.Hold...); err != nil {
			return err
		}
	}
	if s.Interrupted {
		t.Warn(host, "dpkg was interrupted, so apt cannot download packages yet; the upgrade module will repair dpkg")
		return nil
	}
	judge := func(s packages.State) packages.Objections {
		return append(s.Objections(a.limits()).Only("sources", "dpkg", "space"), anotherRelease(s)...)
	}
	if rs := refused(host, gate, judge(s)); len(rs) > 0 {
		return rs
	}
	open := s.Terms.Tested == nil && !upgradeIsNext(t, host)
	switch {
	case open || s.Terms.Pinned:
	case s.Terms.Tested != nil:
		warnOfNotOffered(t, host, s)
	default:
		s = minorUpgrade.LimitToClusterVersions(t, host, s)
	}
	if s.Upgrade.Nothing() || s.IsDownloaded() {
		apt.WarnOfUnlike(t, host, s)
		if !open {
			minorUpgrade.Pin(t, packages.Node{Name: host, State: s})
		}
		return prepareRollback(ctx, t, host, s, a.limits()) // what an earlier night has noted may be out of date
	}
	stock := minorStock(t, host, gate, a.Hold, a.Other, a.limits(), judge)
	stock.Open = open
	_, err = stock.Download(ctx, t, host, s)
	return err
}

// upgradeIsNext reports whether a host is upgraded before any task compares the nodes or changes the repositories. Its
// download then fixes the versions.
func upgradeIsNext(t module.Target, host string) bool {
	return t.Tasks().NextModule(host, string(minorUpgrade), checkModule, "repository") == string(minorUpgrade)
}

// warnOfNotOffered names packages that stay older than the tested ones, because the host's lists have no update at all.
func warnOfNotOffered(t module.Target, host string, s packages.State) {
	names := slices.DeleteFunc(s.NotOffered(), func(name string) bool {
		_, offered := s.Offer.Find(name)
		return offered
	})
	if len(names) > 0 {
		t.Warn(host, fmt.Sprintf("these packages are older than on %s, but apt offers no update: %s", s.Terms.Tested.By, strings.Join(names, ", ")))
	}
}
