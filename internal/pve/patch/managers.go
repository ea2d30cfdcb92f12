package patch

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

// Manager names a package manager.
type Manager string

// The package managers.
const (
	Apt Manager = "apt"
	Apk Manager = "apk"
	Dnf Manager = "dnf"
)

// manager reads the output of a package manager's shell functions.
type manager struct {
	installed func(text string) []entry
	pending   func(a answer, installed []entry) (Pending, *Obstacle)
	// nextRelease names the other release of the distribution that the pending packages belong to, or returns "".
	nextRelease func(a answer, os pve.OSRelease, pending []Package) string
	// demand is the space that updates need.
	demand func(a answer, updates []Package) demand
	// removesOldKernels is a command that frees space in /boot, or "".
	removesOldKernels string
	// complaints returns the errors in an output, or "".
	complaints func(text string) string
	// hiddenFailures are the words of a failed installation that exits with 0.
	hiddenFailures []string
	knowsSecurity  bool
}

var managers = map[Manager]manager{
	Apt: {
		installed: aptInstalled, pending: aptPending, complaints: aptComplaints, knowsSecurity: true,
		nextRelease: aptNextRelease, demand: aptDemand, removesOldKernels: "apt-get autoremove --purge",
	},
	Apk: {installed: apkInstalled, pending: apkPending, complaints: apkComplaints, nextRelease: apkNextRelease, demand: apkDemand},
	Dnf: {
		installed: dnfInstalled, pending: dnfPending, complaints: dnfComplaints, knowsSecurity: true, hiddenFailures: dnfScriptFailures,
		nextRelease: dnfNextRelease, demand: dnfDemand,
		removesOldKernels: "dnf remove $(dnf -q repoquery --installonly --latest-limit=-2)",
	},
}

// entry is a package in the package database.
type entry struct {
	name, arch, version string
	// unfinished is the state of a package that is half installed.
	unfinished string
	isHeld     bool
}

func unfinished(installed []entry) (names []string) {
	for _, e := range installed {
		if e.unfinished != "" {
			names = append(names, e.name)
		}
	}
	return lists.SortedSet(names)
}

// versionsByName has the last listed version of each package.
func versionsByName(installed []entry) map[string]string {
	versions := map[string]string{}
	for _, e := range installed {
		versions[e.name] = e.version
	}
	return versions
}

// difference returns the changes between two package databases. A package whose state alone differs has equal versions.
func difference(before, now []entry) (changes []Package) {
	gone := map[entry]bool{}
	for _, e := range before {
		e.isHeld = false
		gone[e] = true
	}
	var added []entry
	for _, e := range now {
		if e.isHeld = false; !gone[e] {
			added = append(added, e)
		}
		delete(gone, e)
	}
	replaced := slices.SortedFunc(maps.Keys(gone), func(a, b entry) int { return strings.Compare(a.version, b.version) })
	for _, e := range added {
		change := Package{Name: e.name, To: e.version}
		if i := slices.IndexFunc(replaced, func(old entry) bool { return old.name == e.name }); i >= 0 {
			change.From = replaced[i].version
			replaced = slices.Delete(replaced, i, i+1)
		}
		changes = append(changes, change)
	}
	for _, e := range replaced {
		changes = append(changes, Package{Name: e.name, From: e.version})
	}
	return sorted(changes)
}

// linesWith joins the first few lines that contain one of some words.
func linesWith(text string, words ...string) string {
	var said []string
	for line := range strings.Lines(text) {
		if len(said) < 5 && containsAny(line, words...) {
			said = lists.AppendNew(said, strings.TrimSuffix(strings.TrimSpace(line), ":"))
		}
	}
	return strings.Join(said, "; ")
}
