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
		return c.prepareScriptFile(ctx, r)
	}
	s, err := c.loadSiteAndRunbook(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := s.applyTaskSelection(r); err != nil {
		return nil, err
	}
	return s, s.limitTo(r.Limit)
}

// loadSiteAndRunbook returns a session with the site and the whole runbook that r asks for.
func (c *Controller) loadSiteAndRunbook(ctx context.Context, r Request) (*session, error) {
	if r.Runbook == "" && mustNameSiteRunbook(r) {
		r.Runbook = runbooks.SiteRunbook
	}
	if r.Runbook != "" {
		r.SecretsOf = []string{r.Runbook} // do not read the secrets of other runbooks
	}
	r.keptSecrets = &runbooks.KeptSecrets{} // a second load must not prompt for them again
	doc, err := c.loadToRun(ctx, r)
	if err != nil {
		return nil, err
	}
	if r, err = r.withoutRemovedArguments(doc); err != nil {
		return nil, err
	}
	if len(r.Arguments) > 0 && r.Runbook == "" {
		return nil, Invalid("--arg requires a runbook name: pxrun apply RUNBOOK --arg NAME=VALUE")
	}
	s := &session{c: c, doc: doc, req: r, reads: checkout.Of(ctx)}
	// If the runbook selects guests by tag, this looks them up and loads s.doc again with them.
	if err := s.selectGuests(ctx, cmp.Or(r.Runbook, doc.DefaultRunbook())); err != nil {
		return nil, err
	}
	s.reads.Loaded() // s.reads tracks the files that a saved plan depends on
	if s.book, err = c.chooseRunbook(s.doc, r.Runbook); err != nil {
		return nil, err
	}
	s.script = s.doc.ScriptOf(s.book.Name)
	return s, nil
}

// mustNameSiteRunbook reports whether the default runbook, "site", must be chosen before the files are loaded. The loader
// needs the name to pass arguments to that runbook, or to skip the secrets of other runbooks.
func mustNameSiteRunbook(r Request) bool {
	names, _ := runbooks.Peek(r.Paths())
	return slices.Contains(names, runbooks.SiteRunbook) && (len(names) > 1 || len(r.Arguments) > 0)
}

// applyTaskSelection reduces the runbook to the tasks of --only. It only validates the tags, which the engine applies.
func (s *session) applyTaskSelection(r Request) (err error) {
	if s.script != nil && !r.selectsAllTasks() {
		return Invalid("runbook %q is a script, so --only, --tags and --skip-tags cannot be used.\n"+
			"Use --limit, or pass an argument to the script", s.book.Name)
	}
	if err := checkTags(s.doc, s.book.Name, slices.Concat(r.Tags, r.SkipTags)); err != nil {
		return err
	}
	s.book, err = r.selectTasks(s.book)
	return err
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
		s.limitPatterns = patterns
		s.req.Limit, err = SelectHosts(s.doc.Site, patterns)
	}
	return err
}

// checkTags rejects tags that no task of the runbook has. Otherwise a typo would silently skip all tasks, or run a
// task that should be skipped.
func checkTags(doc *runbooks.Document, runbook string, wanted []string) error {
	info := runbookInfo(doc, runbook)
	if listed := info.Name != ""; !listed {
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

// tagsOnAllClusters lists the tags of a runbook. info.Tags covers only the current cluster. On its other clusters, the
// runbook may include further runbooks (Uses), whose tags are valid too.
func tagsOnAllClusters(doc *runbooks.Document, info runbooks.RunbookInfo) []string {
	tags := slices.Clone(info.Tags)
	if len(info.Clusters) < 2 {
		return tags
	}
	used := slices.Clone(info.Uses)
	for i := 0; i < len(used); i++ { // the list grows with the runbooks that are used indirectly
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

// chooseRunbook builds the named runbook, or the default one, and shows its problems.
func (c *Controller) chooseRunbook(doc *runbooks.Document, name string) (*engine.Runbook, error) {
	name, err := runbookName(doc, name)
	if err != nil {
		return nil, err
	}
	book, problems := doc.Runbook(name)
	unknown := !slices.Contains(doc.RunbookNames(), name) && !runbooks.IsBuiltIn(name)
	if unknown && len(problems) == 1 {
		problems[0].Detail += " To list them: pxrun runbooks" + c.Hint(Request{Files: doc.Names})
	}
	if err := c.showProblems(problems); err != nil {
		return nil, err
	}
	return book, nil
}
