package runbooks

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// A library is a folder of runbooks that several sites share, and is isolated from the site that uses it. It has its
// own local values. It cannot read the site's variables, secrets or environment, and it can read only its own files and
// the paths that the site passes as arguments. The loader applies these rules through the functions below, which find
// the library by the name of the file that contains an expression.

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
	forbiddenPaths := a.libraries.Bind(a.library, a.module.Args(), args)
	return append(wrong, forbiddenPaths...)
}
