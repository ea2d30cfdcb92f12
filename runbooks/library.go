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
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// A library is a folder or git repository with runbooks, modules and gates that several sites share. A site names it in
// a block `library "NAME" { source = … }`. This file reads those blocks and parses the libraries' files.
//
// A library is isolated from the site, and has its own local values. It cannot read the site's variables, secrets or
// environment, and it can read only its own files and the paths that the site passes as arguments. Its runbooks are built only
// when they are used.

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

// declaredFor returns the declarations whose locals a file sees: those of its library, or else the site's.
func (l *loader) declaredFor(filename string) *declarations {
	if lib := l.libraries.byFile[filename]; lib != nil {
		return l.libraries.decls[lib]
	}
	return l.decls
}

// checkLibraryReference refuses a reference from a library to a value of the site.
func (l *loader) checkLibraryReference(t hcl.Traversal) diag.List {
	lib, root := l.libraries.byFile[t.SourceRange().Filename], t.RootName()
	if lib == nil || (root != "var" && root != "secret" && root != "library") {
		return nil
	}
	detail := fmt.Sprintf("The library %q cannot read %s. Declare an argument in the runbook, and pass the value from the site.", lib.Name, written(t))
	return diag.Error("Not allowed in a library", detail, t.SourceRange())
}

// The loader identifies each value by a ref, which has a kind and a name. The site's local.port is ref{"local", "port"}.
// In the library "ops", it is ref{"ops.local", "port"}, so that the two cannot collide. localsOfLibrary is that suffix.
const localsOfLibrary = ".local"

// kindAt returns the ref.kind for the first name of a reference. In a library's file, "local" means that library's
// locals.
func (l *loader) kindAt(root, filename string) string {
	if lib := l.libraries.byFile[filename]; lib != nil && root == "local" {
		return lib.Name + localsOfLibrary
	}
	return root
}

// computeLibraryValue evaluates library.NAME, or a local value of a library.
func (l *loader) computeLibraryValue(r ref) cty.Value {
	if name, isLocal := strings.CutSuffix(r.kind, localsOfLibrary); isLocal {
		if attr := l.libraries.decls[l.libraries.byName[name]].locals[r.name]; attr != nil {
			return l.eval(attr.Expr, scope{})
		}
	} else if lib := l.libraries.byName[r.name]; lib != nil {
		return cty.ObjectVal(map[string]cty.Value{"path": cty.StringVal(lib.Root)})
	}
	return cty.DynamicVal
}

// evaluateLibraries computes the values that the site reads as library.NAME, and those that each library reads as local.NAME.
func (l *loader) evaluateLibraries() {
	evaluateAll := func(kind string, names []string) cty.Value {
		values := map[string]cty.Value{}
		for _, name := range names {
			values[name] = l.get(ref{kind, name}, hcl.Range{})
		}
		return cty.ObjectVal(values)
	}
	l.values["library"] = evaluateAll("library", l.decls.libraries.order)
	l.libraryLocals = map[*library.Library]cty.Value{}
	for _, lib := range l.libraries.all {
		l.libraryLocals[lib] = evaluateAll(lib.Name+localsOfLibrary, l.libraries.decls[lib].localNames)
	}
}

// hideSiteValues replaces the site's values in the environment of a library's file.
func (l *loader) hideSiteValues(values map[string]cty.Value, filename string) {
	if lib := l.libraries.byFile[filename]; lib != nil {
		values["local"] = l.libraryLocals[lib]
		for _, root := range []string{"var", "secret", "library"} {
			values[root] = cty.DynamicVal // checkLibraryReference reports each use
		}
	}
}

// libraryEnvFunc replaces env, because a site's variables and secrets may come from the environment.
func libraryEnvFunc(lib *library.Library) function.Function {
	return function.New(&function.Spec{
		VarParam: &function.Parameter{Name: "name", Type: cty.String, AllowNull: true},
		Type: func([]cty.Value) (cty.Type, error) {
			return cty.NilType, fmt.Errorf("the library %q cannot read the environment. Pass the value as an argument", lib.Name)
		},
	})
}

// grantPaths lets a library use the absolute paths in an argument that comes from outside the library.
func (all libraries) grantPaths(argument *Variable, passed given) {
	lib := all.byFile[argument.Range.Filename]
	if lib == nil || all.byFile[passed.at.Filename] == lib {
		return
	}
	plain, _ := passed.value.UnmarkDeep()
	_ = cty.Walk(plain, func(_ cty.Path, v cty.Value) (bool, error) { // only the callback could fail
		if v.IsKnown() && !v.IsNull() && v.Type() == cty.String && filepath.IsAbs(v.AsString()) {
			lib.Grant(v.AsString())
		}
		return true, nil
	})
}

// readerFor reads the local files that an HCL file names.
func (l *loader) readerFor(filename string) fileReader {
	return fileReader{dir: filepath.Dir(l.src.open(filename)), home: l.around.home, seen: l.around.seen, library: l.libraries.byFile[filename]}
}

// optionsFor returns the options for compiling a Lua file. For a file in a library, that library's compiler replaces the site's.
func (l *loader) optionsFor(script string) Options {
	o := l.opts
	if lib := l.libraries.all.Holding(script); lib != nil && o.InLibrary != nil {
		compiler := o.InLibrary(lib.Root)
		o.Scripted, o.Compile = compiler.Module, compiler.Runbook
	}
	return o
}

// decodeInto decodes evaluated arguments into args. A library's task may only name files that the library may read.
func (a *arguments) decodeInto(v cty.Value, args any) []*schema.Error {
	wrong := a.module.Args().DecodeIn(a.dir, v, args)
	if template, ok := args.(functionUser); ok {
		template.UseFunctions(a.functions)
	}
	if copier, ok := args.(fileCopier); ok {
		copier.UseRunbookFile(filepath.Join(a.dir, filepath.Base(a.label.Filename)))
	}
	forbiddenPaths := a.libraries.Bind(a.library, a.module.Args(), args)
	return append(wrong, forbiddenPaths...)
}

// describeLibraryRunbooks reads the description, arguments and script of each library runbook, without building it.
func (l *loader) describeLibraryRunbooks() {
	for _, name := range l.libraries.runbooks {
		b := l.decls.runbooks.byName[name]
		content, diags := contentOf(b, runbookSchema)
		l.report(diags)
		info := RunbookInfo{Name: name, Range: b.DefRange, Arguments: argumentsOf(l.declareArguments(content))}
		l.attributes(content, constantScope).text("description", &info.Description)
		l.cachedScriptFile(b) // compiles the script, if there is one, and reports its errors
		l.libraryInfos = append(l.libraryInfos, info)
	}
}

// checkScheduledLibraries validates the library runbooks that schedules name, by building and discarding them.
func (l *loader) checkScheduledLibraries() {
	runbooks, infos := l.runbooks, l.infos
	defer func() { l.runbooks, l.infos = runbooks, infos }()
	checked := map[string]bool{l.opts.Runbook: true}
	for _, s := range l.schedules {
		if !checked[s.Runbook] && slices.Contains(l.libraries.runbooks, s.Runbook) {
			checked[s.Runbook] = true
			l.loadRunbook(l.decls.runbooks.byName[s.Runbook], l.skeleton.clusterBy[s.Cluster])
		}
	}
}

// scheduledRunbook returns the runbook that a schedule names with runbook.NAME or runbook.LIBRARY.NAME, or "" after an
// error. It joins the last two steps of the second form, so that both forms can be looked up alike.
func (l *loader) scheduledRunbook(expr hcl.Expression) string {
	known := slices.Concat(l.decls.runbooks.order, l.libraries.runbooks, stockNames())
	t, _ := hcl.AbsTraversalForExpr(expr) // nameReference reports it
	prefix, _ := step(t, 1)               // the name after "runbook."
	namesLibrary := len(t) == 3 && l.decls.libraries.byName[prefix] != nil
	if namesLibrary {
		short, _ := step(t, 2)
		name := hcl.TraverseAttr{Name: prefix + "." + short, SrcRange: t[1:].SourceRange()}
		if l.inUnusableLibrary(name.Name) {
			return ""
		}
		expr = &hclsyntax.ScopeTraversalExpr{Traversal: hcl.Traversal{t[0], name}, SrcRange: expr.Range()}
	}
	usage := "Specify the schedule's runbook as runbook = runbook.<name>."
	if len(l.decls.libraries.order) > 0 {
		usage += " For a library's runbook, use runbook.<library>.<name>."
	}
	return l.nameReference(expr, "runbook", known, usage)
}

func (l *loader) libraryRunbookWithoutHosts(name string) diag.List {
	detail := fmt.Sprintf("The runbook %q specifies no hosts. Use it as a task in a runbook of the site, "+
		"and set \"hosts\" or \"cluster\" in that calling runbook.", name)
	if len(l.skeleton.clusters) > 1 {
		detail += " Or choose a cluster: pass --cluster, or set \"cluster\" in the schedule block."
	}
	return diag.Error("Runbook without hosts", detail, l.decls.runbooks.byName[name].DefRange)
}
