package machine

import (
	"fmt"
	"slices"
	"strings"
)

const unstableCLI = "\nWARNING: apt does not have a stable CLI interface. Use with caution in scripts.\n\n"

// listUpgradable is apt list --upgradable, which includes held packages.
func (a *apt) listUpgradable() int {
	fmt.Fprint(a.p.Stderr, unstableCLI)
	if !a.p.sourcesReadable(a.dirs) {
		return aptError
	}
	a.say("Listing...")
	m := a.p.Machine
	x := m.readIndex(a.dirs)
	security := a.hasSecuritySuite()
	for _, have := range m.InstalledPackages() {
		next, ok := x.candidate(have.Name)
		if !ok || CompareVersions(next.Version, have.Version) <= 0 {
			continue
		}
		_, fields, _ := strings.Cut(next.from.release(), ",a=")
		archives, _, _ := strings.Cut(fields, ",")
		if next.Security && security {
			archives += "," + archives + "-security"
		}
		a.p.Printf("%s/%s %s %s [upgradable from: %s]\n", have.Name, archives, next.Version, next.arch(), have.Version)
	}
	return 0
}

// list is apt list, for the one pattern that finds installed packages which no source has.
func (a *apt) list(patterns []string) int {
	if len(patterns) != 1 || patterns[0] != "?obsolete" && patterns[0] != "~o" {
		return a.fail("only apt list --upgradable and apt list '?obsolete' are simulated")
	}
	m := a.p.Machine
	fmt.Fprint(a.p.Stderr, unstableCLI)
	a.say("Listing...")
	x, sources := m.readIndex(a.dirs), m.sources(a.dirs)
	for _, p := range m.InstalledPackages() {
		// The lists hold only what is newer than the installation: the rest counts as listed while its suite is a source.
		listed := !strings.Contains(p.Repo, ":") && slices.ContainsFunc(sources, func(s source) bool { return p.Suite == "" || s.suite == p.Suite })
		if !listed && len(x.versions[p.Name]) == 0 {
			a.p.Printf("%s/now %s %s [installed,local]\n", p.Name, p.Version, p.arch())
		}
	}
	return 0
}
