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

// maxSearchSteps bounds the entries and alternatives that one call of fileset examines.
const maxSearchSteps = 100_000

var (
	errLargeSearch = fmt.Errorf("the search covers more than %d entries; use a narrower folder or pattern", maxSearchSteps)
	alternatives   = lazy.Compile(`^(.*)\{([^{}]*)\}(.*)$`)
)

// setFunc returns the HCL function fileset(path, pattern), which lists the matching files below a folder. A pattern may
// contain *, ?, […], {a,b} and **. The list is recorded in r.seen, so that a saved plan becomes stale if it changes.
func (r fileReader) setFunc() function.Function {
	return stringFunc(cty.Set(cty.String), []string{"path", "pattern"}, func(a []string) (cty.Value, error) {
		search := fileSearch{root: r.locate(a[0]), library: r.library, found: map[string]bool{}}
		if err := r.library.CheckPath(search.root); err != nil {
			return cty.NilVal, function.NewArgError(0, err)
		}
		if err := search.addPattern(a[1]); err != nil {
			return cty.NilVal, err
		}
		names := slices.Sorted(maps.Keys(search.found))
		r.seen.add(filepath.Join(search.root, "(fileset "+a[1]+")"), []byte(strings.Join(names, "\x00")))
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
	if !filepath.IsLocal(pattern) {
		return fmt.Errorf("the pattern %q must name files inside the folder that is the first argument", pattern)
	}
	parts := strings.Split(path.Clean(strings.ReplaceAll(pattern, "[!", "[^")), "/")
	for _, part := range parts {
		if _, err := path.Match(part, ""); err != nil || strings.ContainsAny(part, "{}") {
			return fmt.Errorf("%q is not a valid pattern: check its brackets and braces", pattern)
		}
	}
	if parts[len(parts)-1] == "**" {
		parts = append(parts, "*")
	}
	return s.addFolder(".", parts)
}

// addFolder matches the entries of a folder against the remaining parts of a pattern. ** follows no link, so it cannot loop.
func (s *fileSearch) addFolder(folder string, parts []string) error {
	entries, err := os.ReadDir(filepath.Join(s.root, folder))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if s.steps += 1 + len(entries); s.steps > maxSearchSteps {
		return errLargeSearch
	}
	recursive := parts[0] == "**"
	if recursive && err == nil { // ** also matches no folder at all
		err = s.addFolder(folder, parts[1:])
	}
	for _, entry := range entries {
		name := path.Join(folder, entry.Name())
		matches, _ := path.Match(parts[0], entry.Name()) // addPattern has checked the syntax
		switch {
		case err != nil: // from reading the folder, or from the previous entry
			return err
		case !matches || s.isHidden(name):
		case !recursive:
			err = s.addEntry(name, parts[1:])
		case entry.IsDir():
			err = s.addFolder(name, parts)
		}
	}
	return err
}

// isHidden reports whether an entry is in the library's folder without being part of the library.
func (s *fileSearch) isHidden(name string) bool {
	return s.library != nil && s.library.Excludes(filepath.Join(s.root, name))
}

func (s *fileSearch) addEntry(name string, rest []string) error {
	info, err := os.Stat(filepath.Join(s.root, name))
	switch {
	case errors.Is(err, fs.ErrNotExist): // a link without a target
	case err != nil:
		return err
	case len(rest) == 0 && info.Mode().IsRegular():
		s.found[name] = true
		if s.library != nil { // the folder may be one that the site has passed
			s.library.Grant(filepath.Join(s.root, name))
		}
	case len(rest) > 0 && info.IsDir():
		return s.addFolder(name, rest)
	}
	return nil
}
