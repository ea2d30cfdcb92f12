package controller

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// Several sites can share one state folder. A command without a run ID, such as `pxrun resume`, must not pick a run of
// another site. The store therefore gets a scope: a filter for the runs of the site that the user means.

// SiteStore is Store for a command that may omit the run ID. Its scope is the site that r names, or else the site in the
// current folder. Outside a site, all runs are in scope. The site is read only when the scope is needed.
// With --lab, no run on real hosts is in scope.
func (c *Controller) SiteStore(ctx context.Context, r Request) (*journal.Store, error) {
	store, err := c.Store()
	if err != nil {
		return nil, err
	}
	matcher := sync.OnceValue(func() func(journal.Meta) bool { return c.siteMatcher(ctx, r) })
	var verdicts sync.Map
	return store.WithScope(func(m journal.Meta) bool {
		if r.Lab && !m.Lab && !c.InTest {
			return false
		}
		key := strings.Join(slices.Concat(m.Files, m.VarFiles, []string{m.Cluster}), "\x00")
		verdict, known := verdicts.Load(key)
		if !known {
			verdict = matcher()(m)
			verdicts.Store(key, verdict)
		}
		matches, _ := verdict.(bool)
		return matches
	}), nil
}

// siteMatcher returns the test for the runs of the site that the user means. A run belongs to that site if
//
//  1. it has used one of the same paths;
//  2. its files are gone, and the site declares its cluster (the site was moved); or
//  3. the site declares all of its hosts (the site is a copy).
//
// Rules 2 and 3 apply only to a site that the user has specified with -i.
func (c *Controller) siteMatcher(ctx context.Context, r Request) func(journal.Meta) bool {
	declaresHosts := func(path string) bool { return readOutline(path).hasInventory() }
	paths := lists.Filter(r.Files, declaresHosts)
	siteSpecified := len(paths) > 0
	if !siteSpecified { // -i names at most additions, such as hooks, so the site is the current folder
		if _, isSite := runbooks.Peek([]string{"."}); !isSite {
			return func(journal.Meta) bool { return true } // outside any site
		}
		paths = append([]string{"."}, r.Files...)
	}
	paths = lists.Map(paths, realPath)
	return func(m journal.Meta) bool {
		switch {
		case shareFiles(paths, lists.Map(m.Files, realPath)):
			return true
		case !siteSpecified:
			return false
		case len(m.Files) == 0 || slices.ContainsFunc(m.Files, isMissingFile): // rule 2
			return m.Cluster == "" || slices.Contains(readOutline(paths...).names, "cluster."+m.Cluster)
		}
		return c.isCopyOfSite(ctx, r, m)
	}
}

// isCopyOfSite reports whether r declares all hosts of a run's site, as another checkout of that site does.
func (c *Controller) isCopyOfSite(ctx context.Context, r Request, m journal.Meta) bool {
	hostsOf := func(r Request) []string {
		doc, _, err := c.Read(ctx, Request{Files: r.Files, VarFiles: r.VarFiles, Vars: r.Vars}, WithoutSecrets)
		if err != nil || doc == nil || doc.Site == nil {
			return nil
		}
		return lists.Map(doc.Site.Hosts, func(h inventory.Host) string { return h.Cluster + " " + h.Name + " " + h.Address })
	}
	recorded := hostsOf(Request{}.withRecordedSite(m))
	return len(recorded) > 0 && containsAll(hostsOf(r), recorded)
}

// realPath makes path absolute and resolves symlinks to folders. It keeps a symlink to a file, since sites may share its target.
func realPath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	folder := siteRoot([]string{path}) // path itself if it is a folder, else its parent
	resolved, err := filepath.EvalSymlinks(folder)
	if err != nil {
		return path
	}
	return filepath.Join(resolved, strings.TrimPrefix(path, folder))
}
