package pkgarchive

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/packages"
)

// offers are, for each real or virtual name, the packages that have it, with its version there.
type offers map[string][]packages.Relation

func offersOf(selection map[string]Package) offers {
	o := offers{}
	for _, name := range slices.Sorted(maps.Keys(selection)) {
		p := selection[name]
		o[bare(name)] = append(o[bare(name)], packages.Relation{Name: name, Version: p.Version})
		for _, r := range packages.ParseRelations(p.Provides) {
			o[r.Name] = append(o[r.Name], packages.Relation{Name: name, Version: r.Version})
		}
	}
	return o
}

func (o offers) matching(relations ...packages.Relation) (names []string) {
	for _, r := range relations {
		for _, offer := range o[r.Name] {
			if r.Allows(offer.Version) {
				names = append(names, offer.Name)
			}
		}
	}
	return names
}

// clash is a relation that does not hold. Another version of one of its parties may resolve it; the first has the relation.
type clash struct {
	text    string
	parties []string
}

// clashes are those of a selection. elsewhere has what other selections offer.
func clashes(selection map[string]Package, elsewhere ...offers) (all []clash) {
	here := offersOf(selection)
	for _, name := range slices.Sorted(maps.Keys(selection)) {
		p := selection[name]
		who := name + " " + p.Version
		for need := range strings.SplitSeq(p.Depends, ",") {
			choices := packages.ParseRelations(need)
			if len(choices) == 0 || len(here.matching(choices...)) > 0 {
				continue
			}
			c := clash{who + " needs " + strings.TrimSpace(need), []string{name}}
			for _, o := range elsewhere {
				c.parties = append(c.parties, o.matching(choices...)...)
			}
			all = append(all, c)
		}
		for _, other := range here.matching(packages.ParseRelations(p.Breaks)...) {
			if bare(other) != bare(name) {
				all = append(all, clash{who + " breaks " + other + " " + selection[other].Version, []string{name, other}})
			}
		}
		if native, found := selection[bare(name)]; found && native.Version != p.Version {
			all = append(all, clash{bare(name) + " must have the same version for all architectures", []string{name, bare(name)}})
		}
	}
	return all
}
