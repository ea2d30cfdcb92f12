package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/pxrun/pxrun/runbooks"
)

// prepare is the first step of a plan, a run or a resume. It loads the site, chooses the runbook, applies --only and
// --limit, and returns a session that is not connected yet.
func (c *Controller) prepare(ctx context.Context, r Request) (*session, error) {
	r.timestamp = c.timestampOf(r)
	if r.Script.File != "" {
		return c.prepareFile(ctx, r)
	}
	if r.Runbook == "" { // the loader needs the name, to take its arguments and to read only its secrets
		names, _ := runbooks.Peek(r.Paths())
		if slices.Contains(names, runbooks.SiteRunbook) && len(names)+len(r.Arguments) > 1 {
			r.Runbook = runbooks.SiteRunbook
		}
	}
	if r.Runbook != "" {
		r.SecretsOf = []string{r.Runbook}
	}
	r.keptSecrets = &runbooks.KeptSecrets{}
	doc, err := c.loadToRun(ctx, r)
	if err != nil {
		return nil, err
	}
	if len(r.Arguments) > 0 && r.Runbook == "" {
		return nil, Invalid("--arg requires a runbook name: pxrun apply RUNBOOK --arg NAME=VALUE")
	}
	s := &session{c: c, doc: doc, req: r, reads: checkout.Of(ctx)}
	if err := s.selectGuests(ctx, cmp.Or(r.Runbook, doc.DefaultRunbook())); err != nil {
		return nil, err
	}
	doc = s.doc
	s.reads.Loaded()
	if s.book, err = c.chooseRunbook(doc, r.Runbook); err != nil {
		return nil, err
	}
	s.script = doc.ScriptOf(s.book.Name)
	if s.script != nil && len(r.Only)+len(r.Tags)+len(r.SkipTags) > 0 {
		return nil, Invalid("runbook %q is a script, so --only, --tags and --skip-tags cannot be used.\n"+
			"Use --limit, or pass an argument to the script", s.book.Name)
	}
	if err := checkTags(doc, s.book.Name, slices.Concat(r.Tags, r.SkipTags)); err != nil {
		return nil, err
	}
	if s.book, err = r.selectTasks(s.book); err != nil {
		return nil, err
	}
	return s, s.limitTo(r.Limit)
}

// selectTasks returns the part of a runbook that --only selects.
func (r Request) selectTasks(book *engine.Runbook) (*engine.Runbook, error) {
	if len(r.Only) > 0 && len(r.Tags) > 0 {
		return nil, Invalid("--only and --tags both select tasks: use one of them")
	}
	part, err := book.Only(r.Only)
	if err != nil {
		return nil, Invalid("%w", err)
	}
	return part, nil
}

// limitTo restricts the run to the hosts that match patterns. Without patterns, all hosts stay selected.
func (s *session) limitTo(patterns []string) (err error) {
	if len(patterns) > 0 {
		s.req.Limit, err = SelectHosts(s.doc.Site, patterns)
	}
	return err
}

// checkTags rejects tags that no task of the runbook has. Otherwise a typo would silently skip all tasks, or run a
// task that should be skipped.
func checkTags(doc *runbooks.Document, runbook string, wanted []string) error {
	info := runbookInfo(doc, runbook)
	if info.Name == "" {
		return nil
	}
	tags := tagsOnAllClusters(doc, info)
	for _, tag := range wanted {
		if slices.Contains(tags, tag) {
			continue
		}
		known := "No task has tags."
		if len(tags) > 0 {
			known = "Available tags: " + strings.Join(tags, ", ") + "."
		}
		return Invalid("no task of runbook %q has the tag %q.%s\n%s", runbook, tag, diag.DidYouMean(tag, tags), known)
	}
	return nil
}

// tagsOnAllClusters lists the tags of a runbook. A runbook of several clusters is built for one cluster at a time, and
// that build lacks the used runbooks that are only for other clusters.
func tagsOnAllClusters(doc *runbooks.Document, info runbooks.RunbookInfo) []string {
	tags := slices.Clone(info.Tags)
	if len(info.Clusters) < 2 {
		return tags
	}
	used := slices.Clone(info.Uses)
	for i := 0; i < len(used); i++ {
		inner := runbookInfo(doc, used[i])
		tags = lists.AppendNew(tags, inner.Tags...)
		used = lists.AppendNew(used, inner.Uses...)
	}
	return tags
}

// runbookName returns name if it is set. The default is the only runbook, or the runbook named "site".
func runbookName(doc *runbooks.Document, name string) (string, error) {
	switch names := doc.RunbookNames(); {
	case name != "":
		return name, nil
	case len(names) == 0 && len(doc.Site.Clusters) == 0:
		return "", Invalid("the files contain no runbook and no cluster.\nTo create an example, run this command in an empty folder: pxrun init")
	case len(names) == 0:
		return "", Fail(engine.ExitInvalid, ErrNoRunbook)
	case len(names) > 1 && doc.DefaultRunbook() != runbooks.SiteRunbook:
		return "", Fail(engine.ExitInvalid, &AmbiguousError{names})
	}
	return doc.DefaultRunbook(), nil
}

// chooseRunbook returns the runbook of runbookName.
func (c *Controller) chooseRunbook(doc *runbooks.Document, name string) (*engine.Runbook, error) {
	name, err := runbookName(doc, name)
	if err != nil {
		return nil, err
	}
	book, problems := doc.Runbook(name)
	if !slices.Contains(doc.RunbookNames(), name) && !runbooks.IsBuiltIn(name) && len(problems) == 1 {
		problems[0].Detail += " To list them: pxrun runbooks" + c.Hint(Request{Files: doc.Names})
	}
	if err := c.showProblems(problems); err != nil {
		return nil, err
	}
	return book, nil
}
