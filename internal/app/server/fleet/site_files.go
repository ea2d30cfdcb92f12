package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// namedSites gives each site absolute paths, and a name that fits into one segment of a URL.
func namedSites(r controller.Request) []controller.Site {
	sites, taken := controller.FindSites(r), map[string]bool{}
	for i := range sites {
		s := &sites[i]
		s.Request.Files = s.Request.Paths()
		if files, err := controller.Absolute(s.Request.Files); err == nil { // else loading fails too
			s.Request.Files = files
		}
		base := cmp.Or(s.Name, strings.TrimSuffix(filepath.Base(s.Request.Files[0]), ".hcl"))
		base = cmp.Or(strings.ReplaceAll(strings.TrimLeft(base, "./"), "/", "-"), "site")
		s.Name = base
		for n := 2; taken[s.Name]; n++ {
			s.Name = fmt.Sprintf("%s-%d", base, n)
		}
		taken[s.Name] = true
	}
	return sites
}

// stampOf changes when a site's files do, or the scripts and calendars beside them.
func stampOf(r controller.Request) string {
	var stamp []byte
	add := func(path string) (isFolder bool) {
		info, err := os.Stat(path)
		if err == nil && !info.IsDir() {
			stamp = fmt.Appendln(stamp, path, info.Size(), info.ModTime().UnixNano(), info.Mode())
		}
		return err == nil && info.IsDir()
	}
	for _, path := range slices.Concat(r.Files, r.VarFiles) {
		isFolder := add(path)
		if !isFolder {
			path = filepath.Dir(path)
		}
		entries, _ := os.ReadDir(path) // loading reports the error
		for _, e := range entries {
			if ext := filepath.Ext(e.Name()); ext == ".lua" || ext == ".ics" || isFolder && ext == ".hcl" {
				add(filepath.Join(path, e.Name()))
			}
		}
	}
	return string(stamp)
}

// loadSite reads no secrets and connects to nothing.
func (f *Fleet) loadSite(ctx context.Context, found controller.Site, stamp string) *site {
	s := &site{info: Site{Name: found.Name, Loaded: f.now(), Lab: found.Request.Lab, Paths: found.Request.Files}, request: found.Request, stamp: stamp}
	doc, problems, err := f.controller().Read(ctx, s.request, false)
	s.info.Problems = redacted(f, report.DiagnosticObjects(problems))
	if problems.HasErrors() {
		err = problems.Errs()[0]
	}
	if err != nil {
		s.info.Error = f.explain(err)
		return s
	}
	if err := f.controller().PublishPages(doc, found.Request, notify.Pages{URL: f.cfg.PublicURL, Site: found.Name}); err != nil {
		f.cfg.Log.Warn("cannot save the address that messages link to: " + f.explain(err))
	}
	s.notifies = len(doc.Notifies) > 0
	s.info.Nodes = map[string][]string{}
	for _, c := range doc.Site.Clusters {
		s.info.Clusters, s.info.Nodes[c.Name] = append(s.info.Clusters, c.Name), c.Nodes
		s.clusters = append(s.clusters, Cluster{Site: found.Name, Name: c.Name, Health: HealthUnknown, Summary: errNotRead.Error()})
	}
	for _, d := range doc.Schedules {
		s.schedules = append(s.schedules, scheduleState{Status: scheduler.Status{Schedule: d.Schedule, Err: errNotRead}})
	}
	for _, r := range slices.Concat(doc.Runbooks, doc.LibraryRunbooks) {
		s.info.Runbooks = append(s.info.Runbooks, f.runbookOf(r))
	}
	for _, name := range stock.Names() {
		applies := len(s.clusters) > 0
		if !stock.NeedsCluster(name) {
			applies = slices.ContainsFunc(doc.Site.Hosts, inventory.Host.IsOther)
		}
		if applies && !slices.ContainsFunc(s.info.Runbooks, func(r Runbook) bool { return r.Name == name }) {
			s.info.Runbooks = append(s.info.Runbooks, f.builtIn(doc, name))
		}
	}
	return s
}

// TryLoad reports whether a site would load if its files were where moved says. The site stays as it is.
func (f *Fleet) TryLoad(ctx context.Context, name string, moved func(path string) string) error {
	s, err := f.sites.find(name)
	if err != nil {
		return err
	}
	r := s.request
	r.Files, r.VarFiles = slices.Clone(r.Files), slices.Clone(r.VarFiles)
	for _, paths := range [][]string{r.Files, r.VarFiles} {
		for i, path := range paths {
			if absolute, err := filepath.Abs(path); err == nil {
				paths[i] = moved(absolute)
			}
		}
	}
	if problem := f.loadSite(ctx, controller.Site{Name: name, Request: r}, "").info.Error; problem != "" {
		return errors.New(problem)
	}
	return nil
}

var errNotRead = errors.New("not read yet")

// builtIns maps the names of built-in runbooks to their Runbook.
var builtIns sync.Map

// builtIn describes a built-in runbook, which is the same for all sites without defaults for it.
func (f *Fleet) builtIn(doc *runbooks.Document, name string) Runbook {
	if own := doc.ArgumentsWithDefaults(name); own != nil {
		return f.runbookOf(runbooks.RunbookInfo{
			Name: name, Description: stock.Description(name), Arguments: own, BuiltIn: true,
		})
	}
	cached, _ := builtIns.Load(name)
	book, ok := cached.(Runbook)
	if !ok {
		book = f.runbookOf(runbooks.RunbookInfo{
			Name: name, Description: stock.Description(name), Arguments: runbooks.BuiltInArguments(name), BuiltIn: true,
		})
		builtIns.Store(name, book)
	}
	return book
}

func (f *Fleet) runbookOf(r runbooks.RunbookInfo) Runbook {
	book := Runbook{Name: r.Name, Description: f.redact(r.Description), Cluster: r.Cluster, BuiltIn: r.BuiltIn}
	if len(r.Clusters) > 1 {
		book.Cluster, book.Clusters = "", r.Clusters
	}
	for _, a := range r.Arguments {
		book.Arguments = append(book.Arguments, redacted(f, ArgumentOf(a)))
	}
	return book
}
