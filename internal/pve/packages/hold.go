package packages

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// kernelMeta matches the packages whose updates bring new kernels and headers. Each kernel is a package with a new name, so a hold on
// an installed kernel would not stop the next one.
var kernelMeta = lazy.Compile(`^(?:(?:proxmox|pve)-(?:kernel|headers)-[0-9]+\.[0-9]+|proxmox-default-(?:kernel|headers)|linux-(?:image|headers)-[a-z].*)$`)

// Holds reports whether the words of the argument hold name an installed package. A word is a package, "kernel" or "proxmox-kernel"
// for all new kernels, or one new kernel, which holds its series.
func Holds(words []string, name, version string) bool {
	if !kernelMeta.MatchString(name) {
		return slices.Contains(words, name)
	}
	return slices.ContainsFunc(words, func(word string) bool {
		if word == "kernel" || word == "proxmox-kernel" {
			return true
		}
		image, _ := KernelOf(word)
		kernel := RejectKernel("", cmp.Or(image, word))
		return word == name || (kernel.Package == name && !AtLeast(version, kernel.Version))
	})
}

// HeldBy returns the installed packages that the words of the argument hold name.
func (s State) HeldBy(words ...string) []string {
	return lists.Filter(slices.Sorted(maps.Keys(s.Versions)), func(name string) bool { return Holds(words, name, s.Versions[name]) })
}

// UnmatchedHolds returns the words of the argument hold that name no installed package.
func (s State) UnmatchedHolds(words []string) []string {
	held := s.HeldBy(words...)
	kernels := lists.Filter(held, kernelMeta.MatchString)
	return lists.Filter(lists.Without(words, held...), func(word string) bool {
		return !slices.ContainsFunc(kernels, func(name string) bool { return Holds([]string{word}, name, s.Versions[name]) })
	})
}

// Holding returns the state once the packages that the words name are on hold. Upgrade needs HoldProbe and WithSimulation.
func (s State) Holding(words []string) State {
	if len(words) > 0 {
		s.NewHolds = lists.Without(s.HeldBy(words...), s.Held...)
		s.Held = slices.Concat(s.Held, s.NewHolds)
	}
	return s
}

// HoldProbe simulates the upgrade with the new holds, because only apt knows what else they keep back. apt reads holds only from
// dpkg's status file, so it gets a temporary copy. Pins and NAME=VERSION give other results if an update breaks a held package.
func (s State) HoldProbe() transport.Command {
	return transport.Command{
		Argv:    []string{strings.Join(lists.Map(s.NewHolds, regexp.QuoteMeta), "|")},
		Timeout: 4 * time.Minute,
		Script: `# simulate the upgrade with new holds
exec 2>&1
copy=$(mktemp) || exit
trap 'rm -f "$copy"' EXIT
dpkg-query -s >"$copy" && sed -E -i "/^Package: ($1)\$/,/^Status:/s/^Status: [a-z]+/Status: hold/" "$copy" &&
	LC_ALL=C apt-get ` + strings.Join(Simulate(), " ") + ` -o Dir::Cache::pkgcache= -o Dir::State::status="$copy" dist-upgrade`,
	}
}

// WithSimulation replaces the upgrade by the answer to HoldProbe.
func (s State) WithSimulation(r transport.Result) State {
	s.simulation(frame.Answer{RC: r.Exit, Text: r.Stdout})
	s.Missing = lists.Filter(s.Missing, func(a Archive) bool {
		return slices.ContainsFunc(s.Upgrade.Installs, func(c Change) bool { return c.File() == a.File })
	})
	return s
}
