package machine

import (
	"slices"
	"strings"
)

// indexTargets is apt-get indextargets, only for the package lists that the sources name, whether or not they were fetched.
func (a *apt) indexTargets(opts flags, filters []string) int {
	if !opts.has("no-release-info") || !opts.has("format") || !slices.Equal(filters, []string{"Created-By: Packages"}) {
		return a.fail("the lab does not simulate this form of indextargets")
	}
	for _, all := range a.p.Machine.sources(a.dirs) {
		for _, s := range all.split() {
			a.p.Println(strings.NewReplacer(
				"$(FILENAME)", a.dirs.lists()+"/"+s.listName(), "$(METAKEY)", s.components+"/binary-amd64/Packages",
				"$(SITE)", uriLogin.ReplaceAllString(s.uri, "://"), "$(RELEASE)", s.suite,
			).Replace(opts.last("format")))
		}
	}
	return 0
}
