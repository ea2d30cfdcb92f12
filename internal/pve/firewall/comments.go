package firewall

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// WithCommentsOf gives each alias, IP set, entry, group and rule without a comment the comment of the matching item in old.
// Both files must be normal. Two rules match if they differ only in their comments.
func (f File) WithCommentsOf(old File) File {
	f.Aliases = lists.Map(f.Aliases, func(a Alias) Alias {
		was := lists.First(old.Aliases, func(other Alias) bool { return other.Name == a.Name })
		a.Comment = cmp.Or(a.Comment, was.Comment)
		return a
	})
	f.Sets = lists.Map(f.Sets, func(s Set) Set {
		was := lists.First(old.Sets, func(other Set) bool { return other.Name == s.Name })
		s.Comment = cmp.Or(s.Comment, was.Comment)
		s.Entries = withComments(s.Entries, was.Entries, func(e *Entry) *string { return &e.Comment })
		return s
	})
	ofRule := func(r *Rule) *string { return &r.Comment }
	f.Groups = lists.Map(f.Groups, func(g Group) Group {
		was := lists.First(old.Groups, func(other Group) bool { return other.Name == g.Name })
		g.Comment, g.Rules = cmp.Or(g.Comment, was.Comment), withComments(g.Rules, was.Rules, ofRule)
		return g
	})
	f.Rules = withComments(f.Rules, old.Rules, ofRule)
	return f
}

// withComments pairs equal lines in their order, so that repeated lines keep their own comments.
func withComments[T comparable](lines, old []T, comment func(*T) *string) []T {
	bare := func(line T) T {
		*comment(&line) = ""
		return line
	}
	comments := map[T][]string{}
	for _, line := range old {
		comments[bare(line)] = append(comments[bare(line)], *comment(&line))
	}
	lines = slices.Clone(lines)
	for i := range lines {
		key, own := bare(lines[i]), comment(&lines[i])
		if unused := comments[key]; len(unused) > 0 {
			*own, comments[key] = cmp.Or(*own, unused[0]), unused[1:]
		}
	}
	return lines
}
