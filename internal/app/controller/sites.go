package controller

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/runbooks"
)

// Site is one site of a request.
type Site struct {
	// Name is that of its folder in a folder of sites; "" if the request names a single site.
	Name    string
	Request Request
}

// FindSites splits a request into its sites, in order; there is at least one. A folder without .hcl files is a folder of sites if
// subfolders have some. The request's other files belong to each of these sites, after its own folder.
//
// The current folder is searched only if it is named: loading a site may run its commands for secrets.
func FindSites(r Request) []Site {
	var folders, common []string
	uses := map[string]int{}
	for _, path := range r.Files {
		found := siteFolders(path)
		if len(found) == 0 {
			common = append(common, path)
		}
		for _, folder := range found {
			if !slices.Contains(folders, folder) {
				folders = append(folders, folder)
				uses[filepath.Base(folder)]++
			}
		}
	}
	if len(folders) == 0 {
		return []Site{{Request: r}}
	}
	sites := make([]Site, len(folders))
	for i, folder := range folders {
		r.Files = append([]string{folder}, common...)
		sites[i] = Site{Name: filepath.Base(folder), Request: r}
		if uses[sites[i].Name] > 1 {
			sites[i].Name = folder
		}
	}
	return sites
}

// siteFolders includes subfolders and links that cannot be read, so that they are reported rather than missed.
func siteFolders(path string) []string {
	entries, _ := os.ReadDir(path) // loading reports the error
	if slices.ContainsFunc(entries, runbooks.IsSource) {
		return nil
	}
	var folders []string
	for _, e := range entries {
		folder := filepath.Join(path, e.Name())
		if info, err := os.Stat(folder); strings.HasPrefix(e.Name(), ".") || err == nil && !info.IsDir() {
			continue
		}
		if inside, err := os.ReadDir(folder); err != nil || slices.ContainsFunc(inside, runbooks.IsSource) {
			folders = append(folders, folder)
		}
	}
	return withoutLibraries(folders)
}
