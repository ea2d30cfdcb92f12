package apt

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// rebootCause finds a package that may make a reboot necessary: a kernel or microcode, or one whose files are replaced or
// removed, because the cluster's daemons may have loaded them. Without a simulation, any of the named packages may.
func (e Effects) rebootCause(named []string) (name string, found bool) {
	if e.Installs == nil {
		return lists.Find(named, func(string) bool { return true })
	}
	installs := slices.Sorted(maps.Keys(e.Installs))
	if name, found = lists.Find(slices.Concat(installs, e.Removes), packages.TakesEffectAtBoot); found {
		return name, true
	}
	return lists.Find(slices.Concat(installs, e.Removes), func(name string) bool { return e.Installs[name] == "" || e.Upgrades[name] != "" })
}
