package runbooks

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// The HCL function fileset("conf", "**/*.{yml,json}") lists the files below the folder conf that match the pattern. The
// search first expands the braces, here into **/*.yml and **/*.json. It then splits each pattern into parts at its slashes,
// and matches one part against each level of folders. The part ** stands for any number of levels.
//
// The caller may be a library, which is a folder of shared runbooks. A library may read only its own files, and the paths
// that it has been granted, such as those that the site passes as arguments.

// maxSearchSteps bounds the entries and alternatives that one call of fileset examines.
const maxSearchSteps = 100_000

var (
	errLargeSearch = fmt.Errorf("the search covers more than %d entries; use a narrower folder or pattern", maxSearchSteps)
	alternatives   = lazy.Compile(`^(.*)\{([^{}]*)\}(.*)$`)
)

// filesetFunc returns the HCL function fileset(path, pattern).
func (r fileReader) filesetFunc() function.Function {
	return stringFunc(cty.Set(cty.String), []string{"path", "pattern"}, func(a []string) (cty.Value, error) {
		folder, pattern := a[0], a[1]
		search := fileSearch{root: r.locate(folder), library: r.library, found: map[string]bool{}}
		if err := r.library.CheckPath(search.root); err != nil {
			return cty.NilVal, function.NewArgError(0, err)
		}
		if err := search.addPattern(pattern); err != nil {
			return cty.NilVal, err
		}
		names := slices.Sorted(maps.Keys(search.found))
		// Record the list like the content of a file, so that a saved plan becomes stale if the list changes.
		r.seen.add(filepath.Join(search.root, "(fileset "+pattern+")"), []byte(strings.Join(names, "\x00")))
		if len(names) == 0 {
			return cty.SetValEmpty(cty.String), nil
		}
		return cty.SetVal(valuesOf(names, cty.StringVal)), nil
	})
}

// fileSearch collects the regular files below root.
type fileSearch struct {
	root    string
	library *library.Library // nil for the site
	found   map[string]bool
	steps   int
}

// addPattern adds the files that match a pattern. It first expands {a,b} into one pattern for each alternative.
func (s *fileSearch) addPattern(pattern string) error {
	if s.steps++; s.steps > maxSearchSteps {
		return errLargeSearch
	}
	if m := alternatives.Compiled().FindStringSubmatch(pattern); m != nil {
		prefix, choices, suffix := m[1], m[2], m[3]
		for choice := range strings.SplitSeq(choices, ",") {
			if err := s.addPattern(prefix + choice + suffix); err != nil {
				return err
			}
		}
		return nil
	}
	parts, err := splitFilePattern(pattern)
	if err != nil {
		return err
	}
	return s.addFolder(".", parts)
}

// splitFilePattern validates a pattern without braces, and returns its parts in the syntax of path.Match.
func splitFilePattern(pattern string) ([]string, error) {
	if !filepath.IsLocal(pattern) {
		return nil, fmt.Errorf("the pattern %q must name files inside the folder that is the first argument", pattern)
	}
	inGoSyntax := strings.ReplaceAll(pattern, "[!", "[^")
	parts := strings.Split(path.Clean(inGoSyntax), "/")
	for _, part := range parts {
		if _, err := path.Match(part, ""); err != nil || strings.ContainsAny(part, "{}") {
			return nil, fmt.Errorf("%q is not a valid pattern: check its brackets and braces", pattern)
		}
	}
	if parts[len(parts)-1] == "**" { // It means all files in those folders.
		parts = append(parts, "*")
	}
	return parts, nil
}

// addFolder adds the files below a folder that match the remaining parts of a pattern.
func (s *fileSearch) addFolder(folder string, parts []string) error {
	entries, err := os.ReadDir(filepath.Join(s.root, folder))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if s.steps += 1 + len(entries); s.steps > maxSearchSteps {
		return errLargeSearch
	}
	if err != nil {
		return err
	}
	if parts[0] == "**" {
		return s.addAtAnyDepth(folder, entries, parts)
	}
	for _, entry := range entries {
		name := path.Join(folder, entry.Name())
		matches, _ := path.Match(parts[0], entry.Name()) // splitFilePattern has checked the syntax
		if !matches || s.isHidden(name) {
			continue
		}
		if err := s.addEntry(name, parts[1:]); err != nil {
			return err
		}
	}
	return nil
}

// addAtAnyDepth handles parts that begin with **. It tries the rest of the parts in the folder itself, and then all parts
// in each subfolder. It follows no link, so it cannot loop.
func (s *fileSearch) addAtAnyDepth(folder string, entries []fs.DirEntry, parts []string) error {
	if err := s.addFolder(folder, parts[1:]); err != nil {
		return err
	}
	for _, entry := range entries {
		name := path.Join(folder, entry.Name())
		if s.isHidden(name) || !entry.IsDir() {
			continue
		}
		if err := s.addFolder(name, parts); err != nil {
			return err
		}
	}
	return nil
}

// isHidden reports whether an entry is in the library's folder without being part of the library.
func (s *fileSearch) isHidden(name string) bool {
	return s.library != nil && s.library.Excludes(filepath.Join(s.root, name))
}

// addEntry handles an entry that has matched one part. rest has the parts after that one.
func (s *fileSearch) addEntry(name string, rest []string) error {
	info, err := os.Stat(filepath.Join(s.root, name))
	switch {
	case errors.Is(err, fs.ErrNotExist): // a link without a target
	case err != nil:
		return err
	case len(rest) == 0 && info.Mode().IsRegular():
		s.found[name] = true
		if s.library != nil { // A library may read the files that it finds in a granted folder.
			s.library.Grant(filepath.Join(s.root, name))
		}
	case len(rest) > 0 && info.IsDir():
		return s.addFolder(name, rest)
	}
	return nil
}
