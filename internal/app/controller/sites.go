package controller

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// One command can work on several sites. Suppose that the folder customers has no .hcl files, but its subfolders acme and
// globex do. Then customers is a "folder of sites", and `-i customers -i shared.hcl` stands for two requests:
//
//	acme:    -i customers/acme   -i shared.hcl
//	globex:  -i customers/globex -i shared.hcl

// Site is one site of a request.
type Site struct {
	// Name is that of its folder in a folder of sites; "" if the request names a single site.
	Name    string
	Request Request
}

// FindSites splits a request into its sites. If r.Files has no folder of sites, the request itself is the only site.
//
// That includes an empty r.Files. The subfolders of the working directory are not searched unless the user asks for it,
// because loading a site may run the commands that fetch its secrets.
func FindSites(r Request) []Site {
	folders, shared := splitSitePaths(r.Files)
	if len(folders) == 0 {
		return []Site{{Request: r}}
	}
	sites := make([]Site, len(folders))
	for i, folder := range folders {
		r.Files = append([]string{folder}, shared...)
		sites[i] = Site{Name: uniqueSiteName(folder, folders), Request: r}
	}
	return sites
}

// splitSitePaths returns the folder of each site, and the remaining paths, which all sites share.
func splitSitePaths(paths []string) (folders, shared []string) {
	for _, path := range paths {
		found := siteFolders(path)
		if len(found) == 0 {
			shared = append(shared, path)
		}
		folders = lists.AppendNew(folders, found...)
	}
	return folders, shared
}

// siteFolders returns the sites in a folder of sites, and nothing for any other path.
func siteFolders(path string) []string {
	entries, _ := os.ReadDir(path) // loading reports the error
	if isSingleSite := slices.ContainsFunc(entries, runbooks.IsSource); isSingleSite {
		return nil
	}
	var folders []string
	for _, e := range entries {
		folder := filepath.Join(path, e.Name())
		if !strings.HasPrefix(e.Name(), ".") && mayBeSiteFolder(folder) {
			folders = append(folders, folder)
		}
	}
	return withoutLibraries(folders) // A library of runbooks that a site imports has .hcl files too, but is not a site.
}

// mayBeSiteFolder reports whether path is a folder with .hcl files. A folder or link that cannot be read counts too, so
// that the user gets an error instead of a silently skipped site.
func mayBeSiteFolder(path string) bool {
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		return false
	}
	entries, err := os.ReadDir(path)
	return err != nil || slices.ContainsFunc(entries, runbooks.IsSource)
}

// uniqueSiteName returns the name of a folder, or its whole path if another of the folders has the same name.
func uniqueSiteName(folder string, all []string) string {
	name := filepath.Base(folder)
	for _, other := range all {
		if other != folder && filepath.Base(other) == name {
			return folder
		}
	}
	return name
}
