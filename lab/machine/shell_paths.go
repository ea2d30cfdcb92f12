package machine

import (
	"io/fs"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/pxrun/pxrun/lab/vfs"
)

// plainPattern expands a word that has * and ? outside of quotes and is plain apart from them. ok is false for any other, and if a
// value would have to be quoted in the pattern.
func (s *shell) plainPattern(w *syntax.Word) (pat string, ok bool) {
	var b strings.Builder
	for _, part := range w.Parts {
		if lit, isLit := part.(*syntax.Lit); isLit {
			if strings.ContainsAny(lit.Value, `\[~{`) {
				return "", false
			}
			ok = ok || strings.ContainsAny(lit.Value, "*?")
			b.WriteString(lit.Value)
			continue
		}
		text, plain := s.plainPart(part, true, false)
		if !plain || isPattern(text) {
			return "", false
		}
		b.WriteString(text)
	}
	return b.String(), ok
}

// paths expands a pattern of * and ? to the sorted paths that match it, or to itself if there is none.
func (s *shell) paths(pat string) []string {
	if !s.opts.noglob {
		if found := s.findPaths(nil, "", pat); len(found) > 0 {
			slices.Sort(found)
			return found
		}
	}
	return []string{pat}
}

// findPaths adds the paths that begin with dir, as it is, and go on as the pattern tells.
func (s *shell) findPaths(found []string, dir, pat string) []string {
	first := strings.IndexAny(pat, "*?[")
	if first < 0 {
		if _, err := s.view.Lstat(s.absolute(dir + pat)); err == nil {
			found = append(found, dir+pat)
		}
		return found
	}
	start := strings.LastIndexByte(pat[:first], '/') + 1
	dir += pat[:start]
	name, rest := pat[start:], ""
	if end := strings.IndexByte(name, '/'); end >= 0 {
		name, rest = name[:end], name[end:]
	}
	entries, err := s.view.Entries(s.absolute(dir))
	if err != nil {
		return found
	}
	hidden := name[0] == '.'
	if hidden && !s.bash() {
		entries = append([]vfs.Info{{Name: ".", Mode: fs.ModeDir}, {Name: "..", Mode: fs.ModeDir}}, entries...)
	}
	for _, e := range entries {
		switch {
		case e.Name[0] == '.' && !hidden, !matches(name, e.Name):
		case rest == "" || rest == "/" && e.Mode.IsDir():
			found = append(found, dir+e.Name+rest)
		case e.Mode.IsDir() || e.Mode&fs.ModeSymlink != 0:
			found = s.findPaths(found, dir+e.Name, rest)
		}
	}
	return found
}

// absolute is a path from the root, with the slash at its end, if any.
func (s *shell) absolute(path string) string {
	if strings.HasPrefix(path, "/") {
		return path
	}
	return strings.TrimSuffix(s.dir, "/") + "/" + path
}
