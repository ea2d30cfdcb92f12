package main

import (
	"context"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"regexp"
	"strings"
)

// exposure is what code outside a module can use. apidiff compares a type of another package by its name only, so it
// is asked about all packages, and its report is reduced to these.
type exposure struct {
	// public are the import paths of packages outside internal/ that export something.
	public map[string]bool
	// types are "import/path.Name".
	types map[string]bool
	seen  map[types.Type]bool
}

// exposedTypes finds the public packages of the module in dir, and the types that their declarations lead to.
func exposedTypes(ctx context.Context, dir, module string) (*exposure, error) {
	packages, err := list(ctx, dir, true)
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	reader := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	e := &exposure{public: map[string]bool{}, types: map[string]bool{}, seen: map[types.Type]bool{}}
	for _, p := range packages {
		files[p.ImportPath] = p.Export
		internal := strings.Contains(strings.TrimPrefix(p.ImportPath, module)+"/", "/internal/")
		if p.DepOnly || internal || p.Name == "main" || len(p.GoFiles) == 0 {
			continue
		}
		public, err := reader.Import(p.ImportPath)
		if err != nil {
			return nil, err
		}
		for _, name := range public.Scope().Names() {
			e.public[p.ImportPath] = e.public[p.ImportPath] || token.IsExported(name)
			e.member(public.Scope().Lookup(name))
		}
	}
	return e, nil
}

func (e *exposure) member(o types.Object) {
	if field, ok := o.(*types.Var); o.Exported() || ok && field.Embedded() {
		e.walk(o.Type())
	}
}

func (e *exposure) walk(t types.Type) {
	if t = types.Unalias(t); e.seen[t] {
		return
	}
	e.seen[t] = true
	switch t := t.(type) {
	case *types.Named:
		if p := t.Obj().Pkg(); p != nil {
			e.types[p.Path()+"."+t.Obj().Name()] = true
		}
		for argument := range t.TypeArgs().Types() {
			e.walk(argument)
		}
		for method := range t.Origin().Methods() {
			e.member(method)
		}
		e.walk(t.Origin().Underlying())
	case *types.Struct:
		for field := range t.Fields() {
			e.member(field)
		}
	case *types.Interface:
		for method := range t.Methods() {
			e.member(method)
		}
	case *types.Signature:
		e.walk(t.Params())
		e.walk(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			e.walk(v.Type())
		}
	case *types.TypeParam:
		e.walk(t.Constraint())
	case *types.Map:
		e.walk(t.Key())
		e.walk(t.Elem())
	case interface{ Elem() types.Type }: // pointer, slice, array, channel
		e.walk(t.Elem())
	}
}

// subject matches the package and the declaration at the start of a line: "./a/b.T.Field", "./a/b.(*T).Method".
var subject = regexp.MustCompile(`^\.(/[^.]+)\.(?:\(\*)?(\w+)`)

// visible returns the lines of apidiff's report that are about something exposed. A line of unknown form is kept.
func visible(report, module string, e *exposure) (changes []string) {
	for line := range strings.Lines(report) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "- ")
		keep := true
		if path, ok := strings.CutPrefix(strings.TrimSuffix(line, ": removed"), "package "); ok {
			keep = e.public[path] // an exposed type that has moved is reported where it is used
		} else if m := subject.FindStringSubmatch(line); m != nil {
			keep = e.public[module+m[1]] || e.types[module+m[1]+"."+m[2]]
		}
		if keep {
			changes = append(changes, strings.ReplaceAll(line, module+"/", ""))
		}
	}
	return changes
}
