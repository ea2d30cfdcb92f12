package apt

import (
	_ "embed"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

//go:embed trim_lists.sh
var trimListsFile string

// trimLists is a script that reduces the large lists of a stock to the packages in dpkg's status file and in "$@". Each
// call of apt takes about a second for Debian's whole index. The whole lists are kept for restoreLists.
// awk splits only the first line of each entry, which takes half the time of splitting the entry.
func trimLists(dir, status string) string {
	return shellfile.Fill(trimListsFile, "dir", dir, "status", status) + "\n"
}

// reportTrimmed is a script that prints "trimmed" if a stock has trimmed lists.
func reportTrimmed(dir string) string {
	return `set -- ` + dir + `/whole/*; if [ -e "$1" ]; then echo trimmed; fi` + "\n"
}

// restoreLists is a script that undoes trimLists.
func restoreLists(dir string) string { return "mv " + dir + "/whole/* " + dir + "/lists/" }

// trimmable reports whether the set is known, and leaves apt no choice for which it could need other packages.
func (k Downloader) trimmable(s packages.State) bool {
	ordinary := k.Lists == "" && len(k.Options) == 0 && len(k.Hold) == 0
	known := !s.EstimatedFromStaging() && len(s.Unfinished) == 0
	return ordinary && known && onlyInstalls(s.Upgrade)
}

// confirms reports whether a simulation on trimmed lists is exactly the expected upgrade.
func (k Downloader) confirms(s packages.State, sim packages.Simulation) bool {
	same := slices.EqualFunc(s.Upgrade.Installs, sim.Installs, func(a, b packages.Change) bool {
		return a.Name == b.Name && a.To == b.To
	})
	return same && k.trimmable(s) && onlyInstalls(sim)
}

func onlyInstalls(sim packages.Simulation) bool {
	return len(sim.Installs) > 0 && len(sim.Removes)+len(sim.KeptBack) == 0
}

// newPackages are the names, without architecture, that an upgrade adds.
func newPackages(s packages.State) (names []string) {
	for _, c := range s.Upgrade.Installs {
		if s.Versions[c.Name] == "" {
			name, _, _ := strings.Cut(c.Name, ":")
			names = append(names, name)
		}
	}
	return names
}
