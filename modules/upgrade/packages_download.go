package upgrade

import (
	"context"
	_ "embed"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/apt"
)

//go:embed packages_download.md
var downloadDoc string

type downloadArgs struct {
	MaxAge      time.Duration `hcl:"max_age,optional" default:"1h" min:"1m" doc:"Maximum age of the package lists before they are refreshed. Lists older than the last repository change are always refreshed."`
	Repos       []string      `hcl:"allow_repositories,optional" doc:"Repositories, by address, whose suite, origin and subscription are not checked." example:"[\"http://mirror.example.com/pve\"]"`
	MinFreeRoot int           `hcl:"min_free_root,optional" default:"2048" min:"0" doc:"MiB that must stay free on / after the download."`
}

type downloadOut struct {
	Pending  map[string]string `hcl:"pending" doc:"The packages that an upgrade would install, with their new versions."`
	Download int               `hcl:"download" doc:"MiB still to download."`
}

func packagesDownload() module.Module {
	return module.Define(module.Spec{
		Name: "packages_download", Summary: "Fetch the package lists and the packages of an upgrade, and install nothing", Doc: downloadDoc,
		Serves: true,
	}, module.Funcs[downloadArgs, downloadOut]{
		Probes: func(t module.Target, _ downloadArgs) []module.Probe { return packageProbes(t) },
		Plan:   planDownload,
		Read: func(ctx context.Context, t module.Target, _ downloadArgs) (downloadOut, error) {
			out := downloadOut{Pending: map[string]string{}}
			s, err := readPackages(ctx, t)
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
	return packages.Limits{Repositories: a.Repos, FreeRoot: int64(a.MinFreeRoot) * mib}
}

func planDownload(ctx context.Context, t module.Target, args downloadArgs) ([]module.Change, error) {
	host := t.Host().Name
	s, err := readPackages(ctx, t)
	if err != nil {
		return nil, err
	}
	const gate = "download packages"
	if !s.Interrupted && plannedBy(t, "repository") == "" {
		if rs := refused(host, gate, s.Objections(args.limits()).Only("sources")); len(rs) > 0 {
			return nil, rs
		}
	}
	c := module.Change{ID: host + "/download", Host: host, Action: module.Update, CacheOnly: true, Apply: func(ctx context.Context, t module.Target) error {
		return module.Untouched(args.download(ctx, t, host, gate)) // it only fills apt's cache
	}}
	switch {
	case plannedBy(t, "repository") != "":
		c.Summary, c.Predicted = "fetch the package lists, and download what is new", "the repositories will be others by then"
	case s.ListAge > args.MaxAge:
		c.Summary, c.Predicted = "fetch the package lists, and download what is new", "the package lists are "+old(s.ListAge)+": what is new is known when they are fetched"
		if rs := unsubscribed(host, gate, s, args.limits()); len(rs) > 0 {
			return nil, rs
		}
	case len(anotherRelease(s)) > 0:
		return nil, refused(host, gate, anotherRelease(s))
	case len(s.Missing) > 0 && !s.Interrupted:
		if rs := refused(host, gate, s.Objections(args.limits()).Only("space")); len(rs) > 0 {
			return nil, rs
		}
		c.Summary = fmt.Sprintf("download %s, %s", packages.Count(len(s.Missing)), packages.Bytes(s.Download()))
	default:
		if s.Unknown != "" && !s.Interrupted && len(s.Unfinished) == 0 {
			return nil, asError(refused(host, gate, s.Objections(args.limits()).Only("dpkg")))
		}
		return nil, nil
	}
	c.Before, c.After = versions(s.Upgrade)
	c.Varies = true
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
	s, err := readPackagesOf(ctx, t, host)
	if err != nil {
		return err
	}
	if s.ListAge > a.MaxAge {
		if err := refreshLists(ctx, t, host, gate); err != nil {
			return err
		}
		if s, err = readPackagesOf(ctx, t, host); err != nil {
			return err
		}
	}
	if s.Interrupted {
		t.Warn(host, "dpkg was interrupted, and apt downloads nothing until that is repaired; the upgrade module repairs it")
		return nil
	}
	if rs := refused(host, gate, append(s.Objections(a.limits()).Only("sources", "dpkg", "space"), anotherRelease(s)...)); len(rs) > 0 {
		return rs
	}
	if len(s.Missing) == 0 {
		return nil
	}
	t.Log(host, fmt.Sprintf("%s to download, %s", packages.Count(len(s.Missing)), packages.Bytes(s.Download())))
	_, err = apt.Job(ctx, t, host, "packages-download", apt.Get("-y", "-q", "-o", lock, "--download-only", "dist-upgrade"))
	return err
}
