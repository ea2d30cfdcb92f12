package patch

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// This file recognises updates that would take a machine to another release of its distribution.

// otherRelease also considers held and kept-back packages: if the release's own package stays, the others still come from the new release.
func (a answer) otherRelease(p Pending) *Obstacle {
	os := pve.ParseOSRelease([]byte(a.sections["os"]))
	// Debian's testing and unstable have a name, but no number.
	isRolling := os.ID != "" && os.Version == "" || containsAny(strings.ToLower(os.Name+os.Codename+os.Version), "rolling", "rawhide", " edge", "_alpha")
	if isRolling || len(p.Updates)+len(p.KeptBack) == 0 {
		return nil
	}
	next := a.manager.nextRelease(a, os, p.All())
	if next == "" {
		return nil
	}
	return &Obstacle{OtherRelease, "its repositories offer another release (" + next + "); point them at the installed release, or upgrade it by hand"}
}

// changeOfRelease names the first update of a package that carries the release in its version, if that release changes.
func changeOfRelease(pending []Package, names []string, releaseOf func(version string) string) string {
	for _, p := range pending {
		if slices.Contains(names, p.Name) && p.From != "" && releaseOf(p.From) != releaseOf(p.To) {
			return fmt.Sprintf("%s %s, and %s is installed", p.Name, p.To, p.From)
		}
	}
	return ""
}

// aptOrigin matches the numbered suites of a distribution, as in "Debian-Security:13/stable-security" and "Ubuntu:24.04/noble-updates".
var aptOrigin = lazy.Compile(`(?i)(?:^|, )(Debian|Ubuntu)(?:-Security)?:(\d[\d.]*)/`)

// aptNextRelease also reads the origins. base-files does not tell Ubuntu 25.10 from 26.04, and no security suite has it.
func aptNextRelease(a answer, os pve.OSRelease, pending []Package) string {
	if change := changeOfRelease(pending, []string{"base-files"}, packages.ReleaseOfBaseFiles); change != "" {
		return change
	}
	plan, _ := aptSimulation(a, "plan") // aptPending reports a failure.
	for _, c := range plan.Installs {
		origins := aptOrigin.FindAllStringSubmatch(c.Origin, -1)
		isNotNewer := func(origin []string) bool {
			release := leadingNumbers(origin[2], strings.Count(os.Version, ".")+1)
			return !strings.EqualFold(origin[1], os.ID) || pve.CompareVersions(release, os.Version) <= 0
		}
		if origins != nil && !slices.ContainsFunc(origins, isNotNewer) {
			return fmt.Sprintf("%s from %s %s, and %s is installed", c.Name, origins[0][1], origins[0][2], os.Version)
		}
	}
	return ""
}

// apkNextRelease compares Alpine's branches, such as 3.22. Before 3.17, alpine-base had the release's files.
func apkNextRelease(_ answer, _ pve.OSRelease, pending []Package) string {
	return changeOfRelease(pending, []string{"alpine-release", "alpine-base"}, func(version string) string { return leadingNumbers(version, 2) })
}

// dnfNextRelease compares major versions, because Rocky 9.6 is an update of 9.5.
func dnfNextRelease(_ answer, os pve.OSRelease, pending []Package) string {
	names := []string{
		os.ID + "-release", "system-release", "fedora-release-common", "redhat-release", "centos-stream-release",
		"rocky-release", "almalinux-release", "oraclelinux-release",
	}
	return changeOfRelease(pending, names, func(version string) string { return leadingNumbers(version, 1) })
}

var versionNumbers = lazy.Compile(`^(?:\d+:)?([\d.]*)`)

// leadingNumbers returns the first few numbers of a version, without its epoch.
func leadingNumbers(version string, count int) string {
	numbers := strings.Split(versionNumbers.FindStringSubmatch(version)[1], ".")
	return strings.Join(numbers[:min(count, len(numbers))], ".")
}
