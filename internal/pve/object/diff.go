package object

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Difference is a field that is not as wanted. An empty Want says that it must not be set.
type Difference struct{ Name, Have, Want string }

// Diff compares the declared fields, in the order of their names.
func (fs Fields) Diff(have, want Values) (diffs []Difference) {
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if !fs.Named(name).Same(have[name], want[name]) {
			diffs = append(diffs, Difference{Name: name, Have: have[name], Want: want[name]})
		}
	}
	return diffs
}

// Same reports whether Proxmox VE takes two values of the field for the same.
func (f Field) Same(have, want string) bool {
	have, want = cmp.Or(strings.TrimSpace(have), f.Unset), cmp.Or(strings.TrimSpace(want), f.Unset)
	switch {
	case have == want:
		return true
	case f.Flag:
		return config.Flag(have) == config.Flag(want)
	case f.Number:
		return config.Number(have) == config.Number(want)
	case f.Set:
		return slices.Equal(f.sorted(have), f.sorted(want))
	case f.Props:
		return config.SameProperties(have, want, f.Bare)
	case f.Arg != "":
		return false
	}
	// Of any other option only the value tells the type.
	if strings.Contains(have+want, "\n") {
		return slices.EqualFunc(strings.Split(have, "\n"), strings.Split(want, "\n"), f.Same)
	}
	return config.SameValue(have, want) || config.Number(want) == have ||
		isProperties(have) && isProperties(want) && config.SameProperties(have, want, "")
}

func isProperties(text string) bool {
	return !slices.ContainsFunc(strings.Split(text, ","), func(part string) bool { return !strings.Contains(part, "=") })
}

// Elements splits a list.
func (f Field) Elements(text string) []string {
	if f.Array {
		return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
	}
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",; \n", r) })
}

func (f Field) sorted(text string) []string {
	return lists.SortedSet(f.Elements(text))
}
