package lsp

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/creachadair/jrpc2"
	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/lsp/editor"
	"github.com/pxrun/pxrun/internal/app/luafile"
	"github.com/pxrun/pxrun/internal/base/budget"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/runbooks"
)

// languageServer answers an editor. Its methods are called one at a time, in the order of the editor's messages.
type languageServer struct {
	controller *controller.Controller
	site       controller.Request
	language   *runbooks.BlockType
	notify     func(ctx context.Context, method string, params any) error
	// open are the texts of the files that the editor has open, by path; told are the files for which it has problems.
	open  map[string][]byte
	told  map[string]bool
	names editor.Names
	own   bool // language has modules of the site
	// libraryUser is the last site that had libraries.
	libraryUser []string
}

const wholeTexts = 1 // how changes are sent: all of the text

func (s *languageServer) initialize(context.Context, *jrpc2.Request) (any, error) {
	return map[string]any{
		"capabilities": map[string]any{
			"textDocumentSync": map[string]any{"openClose": true, "change": wholeTexts, "save": true},
			"hoverProvider":    true, "definitionProvider": true, "documentFormattingProvider": true,
			"completionProvider": map[string]any{"triggerCharacters": []string{`"`, ".", ":", "/"}},
		},
		"serverInfo": map[string]any{"name": "pxrun", "version": s.controller.Version},
	}, nil
}

func (s *languageServer) didOpen(ctx context.Context, p positionParams) error {
	return s.changed(ctx, p.TextDocument.URI, []byte(p.TextDocument.Text))
}

func (s *languageServer) didChange(ctx context.Context, p changeParams) error {
	if len(p.ContentChanges) == 0 {
		return nil
	}
	return s.changed(ctx, p.TextDocument.URI, []byte(p.ContentChanges[len(p.ContentChanges)-1].Text))
}

// didSave looks again: a file that is not open here, such as a module's, may be another by now.
func (s *languageServer) didSave(ctx context.Context, p positionParams) error {
	path, err := pathOf(p.TextDocument.URI)
	if err != nil {
		return err
	}
	return s.check(ctx, path)
}

func (s *languageServer) didClose(ctx context.Context, p positionParams) error {
	path, err := pathOf(p.TextDocument.URI)
	if err != nil {
		return err
	}
	delete(s.open, path)
	return s.check(ctx, path)
}

func (s *languageServer) changed(ctx context.Context, uri string, text []byte) error {
	path, err := pathOf(uri)
	if err != nil {
		return err
	}
	s.open[path] = text
	return s.check(ctx, path)
}

// check loads the site around a file and tells its problems, and that those of before are gone.
func (s *languageServer) check(ctx context.Context, path string) error {
	if luafile.Is(path) {
		return s.checkLua(ctx, path)
	}
	site := s.site
	covers := func(p string) bool { return safefile.Absolute(p) == path || safefile.Absolute(p) == filepath.Dir(path) }
	_, open := s.open[path]
	if user := s.siteOfLibrary(ctx, path); user != nil {
		site.Files = user
	} else if len(site.Files) == 0 {
		site.Files = []string{filepath.Dir(path)}
	} else if open && !slices.ContainsFunc(site.Files, covers) {
		site.Files = slices.Concat([]string{path}, site.Files)
	}
	site.Unsaved = maps.Clone(s.open)
	maps.DeleteFunc(site.Unsaved, func(path string, _ []byte) bool { return luafile.Is(path) })
	doc, problems, err := s.controller.Read(ctx, site, false)
	if err != nil {
		return err
	}
	if len(doc.Libraries) > 0 {
		s.libraryUser = site.Files
	}
	s.names = namesSeenFrom(doc, path)
	for _, m := range doc.ModuleDecls {
		s.names.Places["module."+m.Name] = hcl.Range{Filename: m.Source}
	}
	own := len(doc.ModuleDecls) > 0 || !slices.Equal(doc.Modules.Names(), s.controller.Modules.Names())
	if own || s.own {
		s.language, s.own = runbooks.Language(doc.Modules), own
	}
	found := map[string][]diagnostic{path: {}}
	for _, d := range problems {
		atBlock(d, doc.ModuleDecls)
		file, problem := problemOf(d, doc.Files, path)
		found[file] = append(found[file], problem)
	}
	for file := range s.told {
		if found[file] == nil {
			found[file] = []diagnostic{}
		}
	}
	clear(s.told)
	for _, file := range slices.Sorted(maps.Keys(found)) {
		if len(found[file]) > 0 {
			s.told[file] = true
		}
		if err := s.notify(ctx, "textDocument/publishDiagnostics", publishParams{uriOf(file), found[file]}); err != nil {
			return err
		}
	}
	return nil
}

// atBlock moves a problem in the Lua file of a module to its block: editors ask about files in HCL, and would not hear that it is mended.
func atBlock(d *hcl.Diagnostic, modules []runbooks.ModuleDecl) {
	for _, m := range modules {
		if d.Subject != nil && d.Subject.Filename == m.Source {
			d.Detail = fmt.Sprintf("%s:%d: %s", m.Source, d.Subject.Start.Line, d.Detail)
			d.Subject = &m.Range
			return
		}
	}
}

// problemOf is a problem as editors take it, and its file. One without a place is told at the beginning of the open file.
func problemOf(d *hcl.Diagnostic, files map[string]*hcl.File, open string) (string, diagnostic) {
	p := diagnostic{Severity: 1, Source: "pxrun", Message: d.Summary}
	if d.Severity == hcl.DiagWarning {
		p.Severity = 2
	}
	if d.Detail != "" {
		p.Message += ": " + d.Detail
	}
	if d.Subject == nil || files[d.Subject.Filename] == nil {
		return open, p
	}
	text := files[d.Subject.Filename].Bytes
	p.Range = span{positionOf(text, d.Subject.Start.Byte), positionOf(text, d.Subject.End.Byte)}
	return safefile.Absolute(d.Subject.Filename), p
}

// text is an open file as it is parsed, or the saved one.
func (s *languageServer) text(uri string) ([]byte, error) {
	path, err := pathOf(uri)
	if err != nil {
		return nil, err
	}
	text, ok := s.open[path]
	if !ok {
		if text, err = input.ReadFile(path, budget.MaxFileSize); err != nil {
			return nil, err
		}
	}
	return runbooks.Normalize(text), nil
}

// itemKinds are the protocol's numbers for the kinds of completions: property, class, module, variable, value.
var itemKinds = map[editor.ItemKind]int{editor.Attribute: 10, editor.Block: 7, editor.Module: 9, editor.Name: 6, editor.Word: 12}

const snippet = 2 // the text of an item has places to fill in

func (s *languageServer) completion(_ context.Context, p positionParams) ([]completionItem, error) {
	text, err := s.text(p.TextDocument.URI)
	if err != nil {
		return nil, err
	}
	offset := offsetOf(text, p.Position)
	place := editor.At(text, offset)
	begun := span{positionOf(text, offset-len(place.Word)), p.Position}
	items := []completionItem{}
	path, _ := pathOf(p.TextDocument.URI) // text has read it
	for _, i := range s.candidates(path, text, offset) {
		items = append(items, completionItem{i.Label, itemKinds[i.Kind], markup{"markdown", i.Doc}, snippet, textEdit{begun, i.Insert}})
	}
	return items, nil
}

func (s *languageServer) hover(_ context.Context, p positionParams) (*hoverResult, error) {
	text, err := s.text(p.TextDocument.URI)
	if err != nil {
		return nil, err
	}
	explained := editor.Explain(s.language, text, offsetOf(text, p.Position))
	if explained == "" || luafile.Is(p.TextDocument.URI) {
		return nil, nil //nolint:nilnil // the protocol's answer when there is nothing to say
	}
	return &hoverResult{markup{"markdown", explained}}, nil
}

// definition is where the word under the cursor is declared: in a file of the site, or a Lua file.
func (s *languageServer) definition(_ context.Context, p positionParams) (*location, error) {
	text, err := s.text(p.TextDocument.URI)
	if err != nil {
		return nil, err
	}
	path, _ := pathOf(p.TextDocument.URI) // text has read it
	at, known := editor.Declaration(s.names, filepath.Dir(path), text, offsetOf(text, p.Position))
	if !known {
		return nil, nil //nolint:nilnil // the protocol's answer when there is nothing to say
	}
	uri := uriOf(safefile.Absolute(at.Filename))
	if at.Empty() { // a whole file, if it is one
		if info, err := os.Stat(at.Filename); err != nil || !info.Mode().IsRegular() {
			return nil, nil //nolint:nilnil,nilerr // as above
		}
		return &location{URI: uri}, nil
	}
	if text, err = s.text(uri); err != nil {
		return nil, err
	}
	return &location{uri, span{positionOf(text, at.Start.Byte), positionOf(text, at.End.Byte)}}, nil
}

// formatting replaces the text by its standard form. A file with syntax errors stays as it is.
func (s *languageServer) formatting(_ context.Context, p positionParams) ([]textEdit, error) {
	text, err := s.text(p.TextDocument.URI)
	if err != nil {
		return nil, err
	}
	formatted, problems := runbooks.Format(text, "")
	if problems.HasErrors() || bytes.Equal(formatted, text) || luafile.Is(p.TextDocument.URI) {
		return []textEdit{}, nil
	}
	return []textEdit{{span{End: positionOf(text, len(text))}, string(formatted)}}, nil
}
