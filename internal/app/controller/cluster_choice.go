package controller

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/wildcard"
)

// ClusterChoice is the value of --cluster: names and patterns, where "!" excludes. Example: prod-*,!prod-eu.
type ClusterChoice []string

// One is the cluster that is named alone and without a pattern; else "".
func (s ClusterChoice) One() string {
	if len(s) != 1 || strings.ContainsAny(s[0], "*?[!") {
		return ""
	}
	return strings.TrimSpace(s[0])
}

// Has reports whether a cluster is selected. An empty selection has all.
func (s ClusterChoice) Has(cluster string) bool {
	hasInclusions, wanted := false, false
	for _, term := range s {
		excludes, matches := matchCluster(term, cluster)
		if excludes && matches {
			return false
		}
		hasInclusions, wanted = hasInclusions || !excludes, wanted || matches
	}
	return wanted || !hasInclusions
}

func matchCluster(term, cluster string) (excludes, matches bool) {
	pattern, excludes := strings.CutPrefix(strings.TrimSpace(term), "!")
	matches, _ = wildcard.Match(pattern, cluster) // a malformed pattern matches nothing, which Check reports
	return excludes, matches
}

// Check fails if a pattern matches none of names, or if all clusters are excluded. whose names the site or runbook in
// the error.
func (s ClusterChoice) Check(names []string, whose string) error {
	for _, term := range s {
		for _, name := range names {
			if _, err := wildcard.Match(strings.TrimLeft(term, "! "), name); err != nil {
				return Invalid("--cluster: %s", err)
			}
		}
		if !slices.ContainsFunc(names, func(name string) bool { _, ok := matchCluster(term, name); return ok }) {
			return Invalid("no cluster of %s matches %q.%s\nAvailable clusters: %s", whose, term, diag.DidYouMean(term, names), strings.Join(names, ", "))
		}
	}
	if !slices.ContainsFunc(names, s.Has) {
		return Invalid("--cluster %s excludes all clusters", strings.Join(s, ","))
	}
	return nil
}
