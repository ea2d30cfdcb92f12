package runbooks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/zclconf/go-cty/cty"
)

// A library is a folder or git repository with runbooks, modules and gates that several sites share. A site names it in
// a block `library "NAME" { source = … }`. This file reads those blocks and parses the libraries' files.

var librarySchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "source", Required: true}, {Name: "commit"}, {Name: "folder"}}}

// libraries holds the libraries that the site has loaded. It does not change after readLibraries.
type libraries struct {
	all library.Set
	// byFile finds the library of an HCL file, and decls what a library declares.
	byFile map[string]*library.Library
	byName map[string]*library.Library
	decls  map[*library.Library]*declarations
	// runbooks have the form LIBRARY.RUNBOOK.
	runbooks []string
}

// readLibraries loads each library, and adds its declarations and diagnostics to the site's.
func (l *loader) readLibraries() {
	l.libraries = libraries{byFile: map[string]*library.Library{}, byName: map[string]*library.Library{}, decls: map[*library.Library]*declarations{}}
	for _, name := range l.decls.libraries.order {
		b := l.decls.libraries.byName[name]
		source, diags := librarySource(b, l.opts.Home)
		l.src.add(diags)
		if diags.HasErrors() {
			continue
		}
		if err := l.readLibrary(source); err != nil {
			l.src.add(libraryProblem(b, err))
		}
	}
}

func (l *loader) readLibrary(source library.Source) error {
	dir := source.Dir()                   // as the user wrote it, for the file names in messages
	source.Base = l.src.open(source.Base) // open only resolves a path against the site's base folder
	lib, err := library.Open(source)
	if err != nil {
		return err
	}
	if lib.Files, err = l.src.readLibraryFiles(dir); err != nil {
		return err
	}
	l.around.seen.add(lib.Root, lib.Digest) // an edit of the library changes the site's digest
	var bodies []hcl.Body
	for _, name := range lib.Files {
		l.libraries.byFile[name] = lib
		if body, ok := l.src.files[name].Body.(*hclsyntax.Body); ok {
			l.src.add(dropForbiddenBlocks(lib, body))
			bodies = append(bodies, body)
		}
	}
	decls, diags := declare(bodies)
	l.src.add(diags)
	l.libraries.all = append(l.libraries.all, lib)
	l.libraries.byName[lib.Name] = lib
	l.libraries.decls[lib] = decls
	l.adoptDeclarations(lib, decls)
	return nil
}

// LibrarySources lists the library blocks of a site. It evaluates nothing else, so it works before they are fetched.
func LibrarySources(ctx context.Context, paths []string, home string) ([]library.Source, diag.List) {
	src := readSavedSources(ctx, paths)
	defer src.budget.Loaded() // ends the limits that apply to the load as a whole
	if src.diags.HasErrors() {
		return nil, src.diags
	}
	decls, problems := declare(src.bodies())
	var all []library.Source
	for _, name := range decls.libraries.order {
		source, wrong := librarySource(decls.libraries.byName[name], home)
		problems = append(problems, wrong...)
		if !wrong.HasErrors() {
			all = append(all, source)
		}
	}
	return all, diag.Sort(problems)
}

// librarySource reads a library block. It accepts only literal strings, so that every machine loads the same library.
func librarySource(b *hcl.Block, home string) (library.Source, diag.List) {
	content, diags := contentOf(b, librarySchema)
	texts := map[string]string{}
	for name, attr := range content.Attributes {
		v, wrong := attr.Expr.Value(nil)
		if wrong.HasErrors() || v.IsNull() || !v.IsKnown() || v.Type() != cty.String {
			detail := name + " must be a string in quotes, without references or functions."
			diags = append(diags, diag.Error("Invalid library", detail, attr.Expr.Range())...)
			continue
		}
		texts[name] = v.AsString()
	}
	source := library.Source{
		Name: b.Labels[0], Location: expandHome(texts["source"], home), Commit: strings.ToLower(texts["commit"]), Folder: texts["folder"],
		Base: filepath.Dir(b.DefRange.Filename),
	}
	if err := source.Validate(); err != nil && !diags.HasErrors() {
		diags = libraryProblem(b, err)
	}
	return source, diags
}

func libraryProblem(b *hcl.Block, err error) diag.List {
	summary, remedy := "Invalid library", ""
	fetch := "pxrun fetch " + shellescape.Quote(b.DefRange.Filename)
	switch {
	case errors.Is(err, library.ErrUnpinned):
		summary = "Library not pinned"
	case errors.Is(err, library.ErrMissing):
		summary = "Library not found"
	case errors.Is(err, library.ErrNotFetched):
		summary, remedy = "Library not fetched", "\nTo fetch it: "+fetch
	case errors.Is(err, library.ErrAltered):
		summary, remedy = "Library altered", "\nTo discard the changes: "+fetch
	}
	return diag.Error(summary, fmt.Sprintf("The library %q cannot be used: %v.%s", b.Labels[0], err, remedy), b.DefRange)
}

// readLibraryFiles parses the files of a folder without making them files of the site. A folder may have none.
func (s *sources) readLibraryFiles(dir string) ([]string, error) {
	entries, err := os.ReadDir(s.open(dir))
	if err != nil || !slices.ContainsFunc(entries, IsSource) {
		return nil, err
	}
	// s.read appends to s.order, the list of the site's files. Give it an empty list, and restore the site's afterwards.
	site := s.order
	defer func() { s.order = site }()
	s.order = nil
	for _, name := range s.expand(dir) {
		if s.files[name] != nil {
			return nil, fmt.Errorf("%s is already read as a part of the site or of another library. Specify its folder only once", name)
		}
		s.read(name)
	}
	return s.order, nil
}

// dropForbiddenBlocks removes and reports what only a site may declare.
func dropForbiddenBlocks(lib *library.Library, body *hclsyntax.Body) (diags diag.List) {
	body.Blocks = slices.DeleteFunc(body.Blocks, func(b *hclsyntax.Block) bool {
		remedy := "Move this block to the site."
		switch b.Type {
		case "runbook", "module", "gate", "locals":
			return false
		case "pxrun": // its attributes are allowed, but its nested blocks are checked too
			diags = append(diags, dropForbiddenBlocks(lib, b.Body)...)
			return false
		case "variable", "secret":
			remedy = "Declare an argument in the runbook, and pass the value from the site."
		}
		if !slices.ContainsFunc(topLevel.Blocks, func(known hcl.BlockHeaderSchema) bool { return known.Type == b.Type }) {
			return false // declare reports it
		}
		detail := fmt.Sprintf("The library %q cannot declare %s blocks: a library can contain only runbooks, modules, gates and locals. %s", lib.Name, b.Type, remedy)
		diags = append(diags, diag.Error("Not allowed in a library", detail, b.DefRange())...)
		return true
	})
	return diags
}
