package packages

import (
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
)

// Relation is "libc6 (>= 2.38)". Architectures are left to apt, which judges the result.
type Relation struct{ Name, Operator, Version string }

// ParseRelations lists the relations in a field such as Depends or Breaks, including all alternatives.
func ParseRelations(field string) (all []Relation) {
	for one := range strings.SplitSeq(strings.ReplaceAll(field, "|", ","), ",") {
		name, bound, _ := strings.Cut(strings.ReplaceAll(strings.TrimSpace(one), " ", ""), "(")
		name, _, _ = strings.Cut(name, ":")
		version := strings.TrimLeft(bound, "<=>")
		if name != "" {
			all = append(all, Relation{name, strings.TrimSuffix(bound, version), strings.TrimSuffix(version, ")")})
		}
	}
	return all
}

// Allows reports whether a version is within the relation's bound. An empty version is within no bound.
func (r Relation) Allows(version string) bool {
	if r.Operator == "" {
		return true
	}
	order := []string{"<", "=", ">"}[pve.CompareVersions(version, r.Version)+1]
	return version != "" && strings.Contains(r.Operator, order)
}
