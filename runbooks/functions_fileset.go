package runbooks

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/bmatcuk/doublestar/v4"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// maxSearchSteps bounds the reads of one call of fileset. A file that matches is read twice.
const maxSearchSteps = 200_000

var (
	errLargeSearch   = errors.New("the search covers too many files; use a narrower folder or pattern")
	errOutsideFolder = errors.New("the pattern must name files inside the folder that is the first argument")
)

// filesetFunc returns the HCL function fileset(path, pattern).
func (r fileReader) filesetFunc() function.Function {
	return stringFunc(cty.Set(cty.String), []string{"path", "pattern"}, func(a []string) (cty.Value, error) {
		folder, pattern := a[0], a[1]
		search := fileSearch{root: r.locate(folder), library: r.library, pattern: pattern}
		if err := r.library.CheckPath(search.root); err != nil {
			return cty.NilVal, function.NewArgError(0, err)
		}
		names, err := search.find()
		if err != nil {
			return cty.NilVal, err
		}
		if r.library != nil { // A library may read the files that it finds in a granted folder.
			for _, name := range names {
				r.library.Grant(filepath.Join(search.root, name))
			}
		}
		// Record the list like the content of a file, so that a saved plan becomes stale if the list changes.
		r.seen.add(filepath.Join(search.root, "(fileset "+pattern+")"), []byte(strings.Join(names, "\x00")))
		if len(names) == 0 {
			return cty.SetValEmpty(cty.String), nil
		}
		return cty.SetVal(valuesOf(names, cty.StringVal)), nil
	})
}

// fileSearch is the folder root as doublestar sees it. It limits the search, and hides what the caller may not find.
type fileSearch struct {
	root    string
	library *library.Library // nil for the site
	pattern string
	steps   int
}

// find returns the regular files that match the pattern, sorted.
func (s *fileSearch) find() ([]string, error) {
	if !filepath.IsLocal(s.pattern) {
		return nil, errOutsideFolder
	}
	s.pattern = path.Clean(s.pattern)
	// doublestar takes a } without a { literally. Only such a pattern stays valid with one more { in front.
	if !doublestar.ValidatePattern(s.pattern) || doublestar.ValidatePattern("{"+s.pattern) {
		return nil, fmt.Errorf("%q is not a valid pattern: check its brackets and braces", s.pattern)
	}
	var names []string
	err := doublestar.GlobWalk(s, s.pattern, func(name string, _ fs.DirEntry) error {
		info, err := s.Stat(name)
		if err == nil && info.Mode().IsRegular() {
			names = append(names, path.Clean(name))
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}, doublestar.WithFailOnIOErrors())
	slices.Sort(names)
	return slices.Compact(names), err
}

// visit applies read to a path of the search.
func visit[T any](s *fileSearch, name string, read func(string) (T, error)) (found T, err error) {
	full := filepath.Join(s.root, name)
	switch s.steps++; {
	case s.steps > maxSearchSteps:
		return found, errLargeSearch
	case !filepath.IsLocal(cmp.Or(name, ".")):
		return found, errOutsideFolder
	case s.library != nil && s.library.Excludes(full):
		return found, fs.ErrNotExist
	}
	if found, err = read(full); errors.Is(err, syscall.ENOTDIR) && name != "." {
		err = fs.ErrNotExist
	}
	return found, err
}

func (s *fileSearch) Open(string) (fs.File, error) { return nil, errors.ErrUnsupported }

func (s *fileSearch) Stat(name string) (fs.FileInfo, error) { return visit(s, name, os.Stat) }

// ReadDir omits the links to folders that only ** would enter, so the search cannot loop.
func (s *fileSearch) ReadDir(folder string) ([]fs.DirEntry, error) {
	entries, err := visit(s, folder, os.ReadDir)
	s.steps += len(entries)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return e.Type()&fs.ModeSymlink != 0 && !s.namesLink(path.Join(folder, e.Name()))
	}), err
}

// namesLink reports whether a link leads to a file, or matches a part of the pattern other than **.
func (s *fileSearch) namesLink(name string) bool {
	info, err := s.Stat(name)
	if err != nil || !info.IsDir() {
		return err == nil
	}
	parts := strings.Split(s.pattern, "/")
	for i, part := range parts[:len(parts)-1] {
		if matches, _ := doublestar.Match(strings.Join(parts[:i+1], "/"), name); matches && part != "**" {
			return true
		}
	}
	return false
}
