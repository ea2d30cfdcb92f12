package event

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
)

// Packages holds the package versions to which a run is pinned. The zero value pins nothing. Values are never changed
// in place.
type Packages struct {
	Sets   map[TaskHost][]module.Version
	Tested *module.TestedPackages
}

// TaskHost is a task, by its path, on one host.
type TaskHost struct{ Task, Host string }

// With returns a copy of p that includes the versions which an event pins.
func (p Packages) With(body Body) Packages {
	switch b := body.(type) {
	case module.TestedPackages:
		p.Tested = &b
	case module.PackageSet:
		sets := map[TaskHost][]module.Version{}
		maps.Copy(sets, p.Sets)
		for _, g := range b.Groups {
			for _, host := range g.Hosts {
				sets[TaskHost{b.Task, host}] = g.Packages
			}
		}
		p.Sets = sets
	}
	return p
}

// Grouped returns one record for each task, in which hosts with equal sets share a group.
func (p Packages) Grouped() []module.PackageSet {
	var all []module.PackageSet
	for _, key := range slices.SortedFunc(maps.Keys(p.Sets), func(a, b TaskHost) int {
		return cmp.Or(cmp.Compare(a.Task, b.Task), cmp.Compare(a.Host, b.Host))
	}) {
		if len(all) == 0 || all[len(all)-1].Task != key.Task {
			all = append(all, module.PackageSet{Task: key.Task})
		}
		set, list := &all[len(all)-1], p.Sets[key]
		i := slices.IndexFunc(set.Groups, func(g module.PackageGroup) bool { return slices.Equal(g.Packages, list) })
		if i < 0 {
			i = len(set.Groups)
			set.Groups = append(set.Groups, module.PackageGroup{Packages: list})
		}
		set.Groups[i].Hosts = append(set.Groups[i].Hosts, key.Host)
	}
	return all
}
