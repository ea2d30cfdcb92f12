package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// lock is how long apt waits for dpkg's lock.
const lock = "DPkg::Lock::Timeout=300"

// mib is the unit of the free space that an upgrade needs (reference §7.6).
const mib = 1 << 20

func packageProbes(t module.Target) []module.Probe {
	return []module.Probe{{Host: t.Host().Name, Command: packages.Probe()}}
}

// The modules that install sets of packages.
const (
	minorUpgrade apt.Installer = "upgrade"
	majorUpgrade apt.Installer = "major_install"
)

// readPackages reads what the host says about its packages, under the terms of the run.
func readPackages(ctx context.Context, t module.Target) (packages.State, error) {
	return readPackagesOf(ctx, t, t.Host().Name)
}

func readPackagesOf(ctx context.Context, t module.Target, host string, hold ...string) (packages.State, error) {
	s, err := readUnbound(ctx, t, host, hold...)
	return minorUpgrade.LimitToRunVersions(t, host, s), err
}

func readUnbound(ctx context.Context, t module.Target, host string, hold ...string) (packages.State, error) {
	r, err := members.Try(ctx, t, host, packages.Probe())
	if err != nil {
		return packages.State{}, err
	}
	s, err := packages.Read(r)
	if err == nil {
		s, err = simulateHolds(ctx, t, host, s, hold)
	}
	return afterHousekeeping(t, host, s), gates.RefuseUnread(host, err)
}

// refused turns objections into refusals.
func refused(host, gate string, list packages.Objections) module.Refusals {
	return lists.Map(list, func(o packages.Objection) *module.Refusal { return gates.RefuseObjection(host, gate, o) })
}

// asError is nil without refusals.
func asError(rs module.Refusals) error {
	if len(rs) == 0 {
		return nil
	}
	return rs
}

// planned reports whether an earlier task has one of the effects on the task's host.
func planned(t module.Target, effects forecast.Effect) bool {
	return forecast.Of(t).On(t.Host().Name).Will(effects)
}

// old says how old package lists are, for people.
func old(age time.Duration) string {
	switch {
	case age > 1000*24*time.Hour:
		return "missing or older than the last repository change"
	case age > 48*time.Hour:
		return fmt.Sprintf("%d days old", int(age.Hours()/24))
	case age > 2*time.Hour:
		return fmt.Sprintf("%d hours old", int(age.Hours()))
	case age < time.Minute:
		return "less than a minute old"
	case age < 2*time.Minute:
		return "1 minute old"
	}
	return fmt.Sprintf("%d minutes old", int(age.Minutes()))
}

// refreshLists runs apt-get update. A repository that refuses, or that cannot be reached, is a refusal: what it has is not known,
// and an upgrade from half of the repositories is none.
func refreshLists(ctx context.Context, t module.Target, host, gate string) error {
	r, err := apt.Refresh(ctx, t, host)
	if err != nil {
		if uris := unauthorized(string(r.Stdout) + "\n" + string(r.Stderr)); len(uris) > 0 {
			return refuseUnauthorized(host, gate, uris)
		}
		return fmt.Errorf("cannot refresh the package lists: %w", err)
	}
	lost := apt.Unfetched(r)
	if len(lost) == 0 {
		return nil
	}
	if err := apt.Mark(ctx, t, host, false); err != nil {
		return err
	}
	return &module.Refusal{
		Host: host, Gate: gate, Saw: "apt-get update reported: " + strings.Join(lost, "; "), Want: "access to every enabled repository",
		Look: "apt-get update", Fix: "disable the repository if it no longer exists, or wait until it responds",
	}
}

// minorStock is the stock of the module upgrade. judge objects to what apt has worked out; then the way back is secured.
func minorStock(
	t module.Target, host, gate string, hold, allow []string,
	l packages.Limits, judge func(packages.State) packages.Objections,
) apt.Downloader {
	return apt.Downloader{
		Installer: minorUpgrade, Gate: gate, Job: "packages-download", Hold: hold, Allow: allow,
		Refresh: func(ctx context.Context) error { return refreshLists(ctx, t, host, gate) },
		CheckUpgrade: func(ctx context.Context, s packages.State) error {
			if rs := refused(host, gate, judge(s)); len(rs) > 0 {
				return rs
			}
			if pkgarchive.Secured(s) && !s.LacksSpace(l) {
				return nil
			}
			return prepareRollback(ctx, t, host, s, l)
		},
	}
}

// testedFirst is why a plan cannot know the upgrade of a run that is bound to another cluster.
func testedFirst(s packages.State) string {
	return "apt has not yet calculated the upgrade to the versions of " + s.Terms.Tested.By
}

// unsubscribed refuses to plan a refresh of the package lists that is known to fail.
func unsubscribed(host, gate string, s packages.State, l packages.Limits) module.Refusals {
	uris := s.Unsubscribed(l)
	if len(uris) == 0 {
		return nil
	}
	allowed := slices.Compact(slices.Concat(l.Repositories, uris)) // the override replaces the whole list
	return module.Refusals{module.WithOverride(&module.Refusal{
		Host: host, Gate: gate, Saw: "there is no subscription key, so apt would get 401 Unauthorized from " + strings.Join(uris, ", "),
		Want: "accessible repositories", Look: "pvesubscription get",
		Problem: checks.Problem{Check: "apt", Node: host, Subject: "subscription"}.Name(),
		Fix:     "enter a subscription, or enable the free repositories with the repository module: " + free(uris),
	}, permit.List("allow_repositories", allowed...).Then(": if a proxy supplies the credentials"))}
}

// free are the arguments of the module repository that enable what needs no subscription.
func free(uris []string) string {
	var args []string
	for _, uri := range uris {
		name := uri[strings.LastIndexByte(uri, '/')+1:]
		if release, ok := strings.CutPrefix(name, "ceph-"); ok {
			args = append(args, fmt.Sprintf(`ceph = "no-subscription", ceph_release = %q`, release))
		} else {
			args = append(args, `pve = "no-subscription"`)
		}
	}
	return strings.Join(args, ", ")
}

// refuseUnauthorized blames the subscription only for Proxmox's enterprise repositories.
func refuseUnauthorized(host, gate string, uris []string) *module.Refusal {
	r := &module.Refusal{Host: host, Gate: gate, Want: "accessible repositories", Look: "apt-get update"}
	isPaid := func(uri string) bool { return strings.Contains(uri, "enterprise.proxmox.com") }
	var saw, fix []string
	if paid := lists.Filter(uris, isPaid); len(paid) > 0 {
		r.Look += "; pvesubscription get"
		saw = append(saw, strings.Join(paid, ", ")+": the node has no valid subscription for this repository")
		fix = append(fix, "enter a subscription, or enable the free repositories with the repository module: "+free(paid))
	}
	if others := strings.Join(slices.DeleteFunc(slices.Clone(uris), isPaid), ", "); others != "" {
		saw = append(saw, others+": the credentials are missing or wrong")
		fix = append(fix, "correct the credentials for "+others+" in /etc/apt/auth.conf.d, or disable that repository")
	}
	r.Saw = "401 Unauthorized from " + strings.Join(saw, "; and from ")
	r.Fix = strings.Join(fix, "; and ")
	return r
}

// unauthorized are the repositories that answered 401.
func unauthorized(out string) []string {
	var uris []string
	for line := range strings.Lines(out) {
		rest, ok := strings.CutPrefix(strings.TrimSpace(line), "E: Failed to fetch ")
		f := strings.Fields(rest)
		if !ok || len(f) < 2 || f[1] != "401" {
			continue
		}
		uri, _, _ := strings.Cut(f[0], "/dists/")
		uris = lists.AppendNew(uris, uri)
	}
	return uris
}

// versions are the packages of a simulation, before and after, for a plan.
func versions(s packages.Simulation) (before, after map[string]any) {
	before, after = map[string]any{}, map[string]any{}
	for _, c := range slices.Concat(s.Installs, s.Removes) {
		before[c.Name], after[c.Name] = orNone(c.From), orNone(c.To)
	}
	return before, after
}

// arriving are the versions that later tasks can count on.
func arriving(s packages.Simulation) forecast.Packages {
	all := forecast.Packages{}
	for _, c := range slices.Concat(s.Installs, s.Removes) {
		all[c.Name] = c.To
	}
	return all
}

func orNone(version string) any {
	if version == "" {
		return nil
	}
	return version
}
