package changelog

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

var (
	rebuildSuffix  = lazy.Compile(`\+b\d+$`)
	backportSuffix = lazy.Compile(`~(bpo|deb)\d[\w+.]*$`)
)

func older(a, b string) bool { return !packages.AtLeast(a, b) }

// same also matches the versions of signed kernels and boot loaders, which write 2.12-9 as 2.12+9 or 1+2.12+9.
func same(a, b string) bool {
	unsigned := func(v string) string {
		return strings.ReplaceAll(strings.TrimPrefix(strings.TrimPrefix(v, "0:"), "1+"), "-", "+")
	}
	return unsigned(a) == unsigned(b)
}

func indexOf(entries []entry, version string) int {
	return slices.IndexFunc(entries, func(e entry) bool { return same(e.version, version) })
}

// between selects what is new since a version, from entries that begin with the new one. Without an old version
// that is the first entry. whole is false if the entries do not reach back far enough.
//
// The position counts before the number: a backport stands above the higher version that it was made from.
func between(entries []entry, from string) (news []entry, whole bool) {
	if from == "" {
		return entries[:1], true
	}
	original := backportSuffix.ReplaceAllString(from, "")
	end := indexOf(entries, from)
	if end < 0 { // it is of another branch
		end = slices.IndexFunc(entries, func(e entry) bool {
			return older(e.version, from) || (e.version == original && e.version != entries[0].version)
		})
	}
	if end < 0 {
		return entries, false
	}
	news = slices.Clone(entries[:end])
	for _, e := range entries[end:] { // branches that were merged by date
		if e.source == entries[0].source && older(original, e.version) && older(e.version, entries[0].version) {
			news = append(news, e)
		}
	}
	return news, true
}
