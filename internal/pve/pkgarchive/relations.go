package pkgarchive

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/packages"
)

// relation is "libc6 (>= 2.38)". Architectures are left to apt, which judges the result.
type relation struct{ name, operator, version string }

func parseRelations(text, separator string) (all []relation) {
	for one := range strings.SplitSeq(text, separator) {
		name, bound, _ := strings.Cut(strings.TrimSpace(one), " ")
		operator, version, _ := strings.Cut(strings.Trim(bound, "()"), " ")
		if name != "" {
			all = append(all, relation{bare(name), operator, version})
		}
	}
	return all
}

func (r relation) allows(version string) bool {
	switch {
	case r.operator == "":
		return true
	case version == "":
		return false
	case !packages.AtLeast(version, r.version):
		return strings.Contains(r.operator, "<")
	case !packages.AtLeast(r.version, version):
		return strings.Contains(r.operator, ">")
	}
	return strings.Contains(r.operator, "=")
}

// offers are, for each real or virtual name, the packages that have it, with its version there.
type offers map[string][]relation

func offersOf(selection map[string]Package) offers {
	o := offers{}
	for _, name := range slices.Sorted(maps.Keys(selection)) {
		p := selection[name]
		o[bare(name)] = append(o[bare(name)], relation{name: name, version: p.Version})
		for _, r := range parseRelations(p.Provides, ",") {
			o[r.name] = append(o[r.name], relation{name: name, version: r.version})
		}
	}
	return o
}

func (o offers) matching(relations ...relation) (names []string) {
	for _, r := range relations {
		for _, offer := range o[r.name] {
			if r.allows(offer.version) {
				names = append(names, offer.name)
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
			choices := parseRelations(need, "|")
			if len(choices) == 0 || len(here.matching(choices...)) > 0 {
				continue
			}
			c := clash{who + " needs " + strings.TrimSpace(need), []string{name}}
			for _, o := range elsewhere {
				c.parties = append(c.parties, o.matching(choices...)...)
			}
			all = append(all, c)
		}
		for _, other := range here.matching(parseRelations(p.Breaks, ",")...) {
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
