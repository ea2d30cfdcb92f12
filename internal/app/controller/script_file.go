package controller

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks"
)

// `pxrun run FILE.lua WORD...` runs a script that no runbook block declares. This file builds the session and the
// journal metadata for such a script. The words after the file name become the script's table args.

// Check is Plan for pxrun run --check. Its error has the exit code, which says whether the plan lists a change.
func (c *Controller) Check(ctx context.Context, r Request, signals *Interrupts) error {
	plan, err := c.Plan(ctx, r, "", signals)
	if err != nil {
		return err
	}
	plan.Incomplete = nil // a place where the script's run may differ from its plan does not count as a change
	const signalChanges = true
	if err := plan.Blocked(); err != nil {
		return Fail(plan.ExitCode(signalChanges), &ScriptError{err})
	}
	return Exit(plan.ExitCode(signalChanges))
}

// prepareScriptFile makes a runbook of a script that the site does not declare.
func (c *Controller) prepareScriptFile(ctx context.Context, r Request) (*session, error) {
	for _, word := range r.Script.Words {
		c.Secrets.Add(secretOfWord(word)) // only a value with a name such as password= is a secret
	}
	src, err := input.ReadFile(r.Script.File, lua.MaxSource)
	if err != nil {
		if declared, _ := runbooks.Peek(r.Paths()); slices.Contains(declared, r.Script.File) {
			return nil, Invalid("%s is a runbook of the site, not a file.\nRun it with: pxrun apply %[1]s%s", r.Script.File, c.Hint(r))
		}
		return nil, Invalid("%w", err)
	}
	script, problems := scripts.CompileRunbook(module.Script{Path: r.Script.File, Text: runbooks.Normalize(src)})
	if err := c.showProblems(problems); err != nil {
		return nil, err
	}
	s, err := c.prepareSite(ctx, r, filepath.Base(r.Script.File))
	if err != nil {
		return nil, err
	}
	s.script.Code = script
	s.scriptDigest = fmt.Sprintf("%x", sha256.Sum256(src))
	return s, c.showProblems(s.removedArgumentsInScript())
}

// prepareSite loads the site and chooses the cluster. The session gets an empty runbook with the given name.
func (c *Controller) prepareSite(ctx context.Context, r Request, name string) (*session, error) {
	r.SecretsOf = NoRunbooks() // only the inventory's secrets are required; the script asks for others
	r.keptSecrets = &runbooks.KeptSecrets{}
	doc, err := c.Load(ctx, r, WithSecrets)
	if err != nil {
		return nil, err
	}
	book := &engine.Runbook{Name: name, Site: doc.Site}
	if r.Script.Cluster != "" || len(doc.Site.Clusters) > 0 {
		if book.Cluster, err = ChooseCluster(doc, r.Script.Cluster); err != nil {
			return nil, err
		}
	}
	s := &session{c: c, doc: doc, book: book, req: r, script: &runbooks.Script{HTTP: r.Script.HTTP, Timeout: r.Script.Timeout}}
	if err := s.selectGuests(ctx); err != nil {
		return nil, err
	}
	book.Site = s.doc.Site // selectGuests may have reloaded the site, with the tagged guests as hosts
	return s, s.limitTo(r.Limit)
}

// Keys in journal.Meta.Extra that describe a script.
const (
	extraScript = "script"
	extraHTTP   = "http"
	extraTime   = "timeout"
	extraDigest = "digest"
)

// ScriptFiles lists the files that a run needs beside its site: the script of `pxrun run`, or none.
func ScriptFiles(m journal.Meta) []string {
	if script := m.Extra[extraScript]; script != "" {
		return []string{script}
	}
	return nil
}

// scriptFileMeta returns the journal metadata of `pxrun run`, from which a resume restores the command line.
func (s *session) scriptFileMeta() (journal.Meta, error) {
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
	setExtra(&m, extraScript, file)
	setExtra(&m, extraHTTP, strconv.FormatBool(s.req.Script.HTTP))
	setExtra(&m, extraTime, s.req.Script.Timeout.String())
	setExtra(&m, extraDigest, s.scriptDigest)
	return m, nil
}

var namedWord = lazy.Compile(`^[A-Za-z_][A-Za-z0-9_-]*=`)

// scriptArgsTable converts command-line arguments to the Lua table args.
func scriptArgsTable(words []string) lua.Table {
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
