package packages

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
)

var (
	// libraryName splits a name such as libzfs6linux at its last number, which is the version of its interface.
	libraryName = lazy.Compile(`^(lib.*?)-?([0-9][0-9.]*)([a-z-]*)$`)
	// abiMark is what Debian adds to the name of a library that changes its interface and keeps its soname.
	abiMark = lazy.Compile(`-?t64|v5$`)
)

// replacesLibrary reports whether the host has a later version of a library after the upgrade. A program that needs
// the old version is a removal of its own.
func (s State) replacesLibrary(name string) bool {
	after := map[string]string{}
	maps.Copy(after, s.Versions)
	for _, c := range s.Upgrade.Installs {
		after[c.Name] = c.To
	}
	for _, c := range s.Upgrade.Removes {
		delete(after, c.Name)
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(after)), func(next string) bool { return succeedsLibrary(name, next) })
}

func succeedsLibrary(old, next string) bool {
	if !strings.HasPrefix(old, "lib") {
		return false
	}
	old, next = abiMark.ReplaceAllString(old, ""), abiMark.ReplaceAllString(next, "")
	from, to := libraryName.FindStringSubmatch(old), libraryName.FindStringSubmatch(next)
	switch {
	case old == next:
		return true
	case from == nil || to == nil || from[3] != to[3]:
		return false
	case to[1] == old: // libxml2-16 follows libxml2
		return true
	}
	return from[1] == to[1] && pve.CompareVersions(from[2], to[2]) < 0
}
