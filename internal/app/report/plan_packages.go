package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// shortPackages is how many packages the short form of a plan names, besides those that are removed.
const shortPackages = 16

// planPackages are the packages of all changes of a plan, each once although it is downloaded and then installed.
type planPackages struct {
	versions []module.Version
	on       map[module.Version][]string
	hosts    []string
	effects  []string
}

func packagesOf(p *engine.Plan) planPackages {
	all := planPackages{on: map[module.Version][]string{}}
	for _, t := range p.Tasks {
		for c := range eachChange(t) {
			for _, version := range c.Impact.Packages {
				all.on[version], all.hosts = lists.AppendNew(all.on[version], c.Host), lists.AppendNew(all.hosts, c.Host)
			}
			all.effects = lists.AppendNew(all.effects, c.Impact.Effects...)
		}
	}
	all.versions = slices.SortedFunc(maps.Keys(all.on), func(a, b module.Version) int {
		return cmp.Or(cmp.Compare(a.Package, b.Package), cmp.Compare(a.Before, b.Before), cmp.Compare(a.After, b.After))
	})
	return all
}

// names are those of the packages that are installed and removed.
func (p planPackages) names() (installed, removed []string) {
	for _, version := range p.versions {
		if version.After == "" {
			removed = append(removed, version.Package)
		} else {
			installed = append(installed, version.Package)
		}
	}
	return slices.Compact(installed), slices.Compact(removed)
}

func (p planPackages) alike() bool {
	return !slices.ContainsFunc(p.versions, func(v module.Version) bool { return len(p.on[v]) < len(p.hosts) })
}

func (v *planView) packages() {
	p := packagesOf(v.plan)
	if len(p.versions) == 0 {
		return
	}
	v.paragraph()
	title := "Packages"
	if !p.alike() {
		title += " (not the same on all hosts)"
	}
	if installed, removed := p.names(); v.short {
		v.hanging("", plain, fmt.Sprintf("%s: %s", title, cmp.Or(hostList(installed, shortPackages), "none is installed")))
		if len(removed) > 0 {
			v.hanging("", caution, "Removed: "+strings.Join(removed, ", "))
		}
	} else {
		v.line("%s on %s", v.paint(strong, title), v.hosts(p.hosts, 5))
		v.packageTable(p)
	}
	if len(p.effects) > 0 {
		v.hanging("", dim, "Effects: "+strings.Join(p.effects, "; "))
	}
}

func (v *planView) packageTable(p planPackages) {
	t := module.Table{Columns: []module.Column{{Name: "package"}, {Name: "from"}, {Name: "to"}}}
	if !p.alike() {
		t.Columns = append(t.Columns, module.Column{Name: "on"})
	}
	for _, version := range p.versions {
		t.Rows = append(t.Rows, []string{
			version.Package, cmp.Or(version.Before, "(new)"), cmp.Or(version.After, "(removed)"), strings.Join(p.on[version], ", "),
		})
	}
	v.lines(v.table(t))
}
