package checkout

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A saved plan may be applied in another copy ("checkout") of the site's files, for example in a later CI job. This
// file finds the site in that copy. The plan's Manifest has the paths at the time of the plan: Root is the site's
// folder, Dir the working directory, and File the saved plan itself.
// For example, with Dir /job1 and Root /job1/site, a plan that is applied from /job2 finds /job2/site.

// Find returns the site's root for a saved plan in file that is applied from dir. It looks in this order:
//  1. in or below dir;
//  2. elsewhere in the checkout of dir, such as in ../site;
//  3. in the checkout that contains file;
//  4. where the plan was made.
//
// It compares only the names of files. An edited site must be found and reported, and not passed over for an unedited copy.
func (m *Manifest) Find(dir, file string) string {
	if dir == m.Dir && hasSite(m.Root) {
		return m.Root
	}
	if root := m.RootIn(dir); root != "" {
		return root
	}
	planFolder := filepath.Dir(file)
	candidates := []string{
		filepath.Join(dir, PathFrom(m.Dir, m.Root)), // the same relative path from the working directory
		m.findSiteAround(dir),
		filepath.Join(planFolder, PathFrom(filepath.Dir(m.File), m.Root)), // the same relative path from the saved plan
		planFolder,
		m.findSiteAround(planFolder),
	}
	if root, found := lists.Find(candidates, m.hasPlannedSiteFile); found {
		return root
	}
	return m.Root
}

// RootIn finds the site in or below dir, or returns "". It first tries the same relative path as at the time of the plan
// (/job2/site in the example), where any .hcl file is enough. Another folder must have an .hcl file that the plan lists.
func (m *Manifest) RootIn(dir string) string {
	if below := filepath.Join(dir, PathFrom(m.Dir, m.Root)); folderContains(m.Dir, m.Root) && hasSite(below) {
		return below
	}
	if m.hasPlannedSiteFile(dir) {
		return dir
	}
	return m.findSiteBelow(dir)
}

// findSiteAround searches for the site in the Git checkout that contains dir, or in dir if there is no such checkout.
func (m *Manifest) findSiteAround(dir string) string {
	for top := dir; top != filepath.Dir(top); top = filepath.Dir(top) {
		if _, err := os.Lstat(filepath.Join(top, ".git")); err == nil {
			if folderContains(top, m.Root) { // the plan was made in this checkout
				return m.Root
			}
			return m.RootIn(top)
		}
	}
	return m.RootIn(dir)
}

// findSiteBelow searches for the site of another checkout under top. It tries ever shorter suffixes of the site's path
// at the time of the plan.
func (m *Manifest) findSiteBelow(top string) string {
	if folderContains(top, m.Root) { // any other match there would be a different site of the same checkout
		return ""
	}
	for tail := filepath.ToSlash(m.Root); tail != ""; _, tail, _ = strings.Cut(tail, "/") {
		if root := filepath.Join(top, tail); m.hasPlannedSiteFile(root) {
			return root
		}
	}
	return ""
}

// PinOutsidePaths records the command-line paths that do not move with the checkout: absolute paths outside the checkout.
func (m *Manifest) PinOutsidePaths(paths []string) {
	for _, path := range paths {
		// If the site is inside the working directory, that directory counts as the top of the checkout.
		within := folderContains(m.Root, path) || (folderContains(m.Dir, m.Root) && folderContains(m.Dir, path))
		if filepath.IsAbs(path) && !within {
			m.Fixed = append(m.Fixed, filepath.Clean(path))
		}
	}
}

func (m *Manifest) relocate(root, path string) string {
	return filepath.Join(root, PathFrom(m.Root, path))
}

// Move translates the paths of a saved plan to another checkout, whose site is at root.
func (m *Manifest) Move(root string, paths []string) []string {
	paths = slices.Clone(paths)
	for i, path := range paths {
		if !slices.Contains(m.Fixed, path) {
			paths[i] = m.relocate(root, path)
		}
	}
	return paths
}

func (m *Manifest) hasPlannedSiteFile(dir string) bool {
	return slices.ContainsFunc(siteFiles(dir), func(name string) bool { return m.Files[name].Sum != "" })
}

func hasSite(dir string) bool { return len(siteFiles(dir)) > 0 }

func siteFiles(dir string) (names []string) {
	entries, _ := os.ReadDir(dir) // what cannot be read holds no site
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".hcl" {
			names = append(names, e.Name())
		}
	}
	return names
}
