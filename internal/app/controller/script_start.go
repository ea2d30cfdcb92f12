package controller

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks"
)

// Run runs the runbook in Lua that r.Script names.
func (c *Controller) Run(ctx context.Context, r Request, signals *Interrupts) (err error) {
	s, err := c.prepareScript(ctx, r)
	if err != nil {
		return err
	}
	defer func() { err = closing(s.session, err) }()
	if err := s.open(ctx, s.scriptMeta, signals); err != nil {
		return err
	}
	return s.interpret(ctx)
}

// open connects and makes the engine: one that only plans, or that of a new run.
func (s *scriptRun) open(ctx context.Context, describe func() (journal.Meta, error), signals *Interrupts) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	if s.req.Script.Check {
		s.planOnly(signals)
		return nil
	}
	meta, err := describe()
	if err != nil {
		return err
	}
	run, err := s.begin(meta, signals)
	if err == nil {
		s.id = run.ID()
	}
	return err
}

// prepareScript compiles the script and loads the site.
func (c *Controller) prepareScript(ctx context.Context, r Request) (*scriptRun, error) {
	for _, word := range r.Script.Words {
		c.Secrets.Add(secretOfWord(word))
	}
	src, err := os.ReadFile(r.Script.File)
	if err != nil {
		return nil, Invalid("%w", err)
	}
	script, problems := lua.New(scripts.Modules(r.Script.File)).Compile(r.Script.File, runbooks.Normalize(src))
	if !problems.HasErrors() {
		problems = script.UnsetGlobals(lua.Declare(lua.Environment{}), "args", "checking")
	}
	if err := c.check(problems); err != nil {
		return nil, err
	}
	s, err := c.prepareSite(ctx, r, filepath.Base(r.Script.File))
	if err != nil {
		return nil, err
	}
	s.script, s.digest = script, fmt.Sprintf("%x", sha256.Sum256(src))
	return s, nil
}

// prepareSite loads the site and chooses the cluster. name is that of the runbook that it will be for.
func (c *Controller) prepareSite(ctx context.Context, r Request, name string) (*scriptRun, error) {
	r.SecretsOf = []string{} // none but the inventory's must be there; the script asks for those that it needs
	doc, err := c.Load(ctx, r, true)
	if err != nil {
		return nil, err
	}
	book := &engine.Runbook{Name: name, Site: doc.Site}
	if r.Script.Cluster != "" || len(doc.Site.Clusters) > 0 {
		if book.Cluster, err = ChooseCluster(doc, r.Script.Cluster); err != nil {
			return nil, err
		}
	}
	s := &scriptRun{session: &session{c: c, doc: doc, book: book, req: r}, names: map[string]int{}}
	return s, s.limitTo(r.Limit)
}

// What the journal's Extra has of a script.
const (
	extraScript = "script"
	extraHTTP   = "http"
	extraTime   = "timeout"
	extraDigest = "digest"
)

// scriptMeta is what resume needs to know of this invocation.
func (s *scriptRun) scriptMeta() (journal.Meta, error) {
	m, err := s.meta("run")
	if err != nil {
		return m, err
	}
	file, err := filepath.Abs(s.req.Script.File)
	if err != nil {
		return m, err
	}
	words, withheld := recordedWords(s.req.Script.Words, s.c.Secrets.RedactCommand)
	m.Arguments, m.Withheld = words, append(m.Withheld, withheld...)
	m.Extra = map[string]string{extraScript: file, extraHTTP: strconv.FormatBool(s.req.Script.HTTP), extraTime: s.req.Script.Timeout.String(), extraDigest: s.digest}
	return m, nil
}

// resume takes up what an earlier process of the run has done.
func (s *scriptRun) resume(ctx context.Context, run *journal.Run, past *event.History) error {
	s.id, s.past = run.ID(), past
	if was := run.Meta().Extra[extraDigest]; was != s.digest {
		s.note(s.book.Name + " has changed since the run began; completed steps keep their results")
	}
	return s.interpret(ctx)
}

var namedWord = lazy.Compile(`^[A-Za-z_][A-Za-z0-9_-]*=`)

// told is the script's table args.
func told(words []string) lua.Table {
	t := lua.Table{Named: map[string]lua.Value{}}
	for _, word := range words {
		if name, value, _ := strings.Cut(word, "="); namedWord.MatchString(word) {
			t.Named[name] = value
			continue
		}
		t.List = append(t.List, word)
	}
	return t
}
