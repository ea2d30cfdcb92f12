package main

import (
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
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

// exposedTypes finds the public packages of a module, and the types that their declarations lead to.
func exposedTypes(m *apidiff.Module) *exposure {
	e := &exposure{public: map[string]bool{}, types: map[string]bool{}, seen: map[types.Type]bool{}}
	for _, p := range m.Packages {
		internal := strings.Contains(strings.TrimPrefix(p.Path(), m.Path)+"/", "/internal/")
		if internal || p.Name() == "main" {
			continue
		}
		for _, name := range p.Scope().Names() {
			e.public[p.Path()] = e.public[p.Path()] || token.IsExported(name)
			e.member(p.Scope().Lookup(name))
		}
	}
	return e
}

// breaks are the incompatible changes that code outside the module can see.
func breaks(then, now *apidiff.Module) []string {
	return visible(messages(then, now, false), then.Path, exposedTypes(then))
}

// additions are the compatible ones. Every main is released, so they must stay too.
func additions(then, now *apidiff.Module) []string {
	return visible(messages(then, now, true), now.Path, exposedTypes(now))
}

func messages(then, now *apidiff.Module, compatible bool) (all []string) {
	for _, change := range apidiff.ModuleChanges(then, now).Changes {
		if change.Compatible == compatible {
			all = append(all, change.Message)
		}
	}
	return slices.Compact(all)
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
func visible(report []string, module string, e *exposure) (changes []string) {
	for _, line := range report {
		what, _, _ := strings.Cut(line, ": ")
		keep := true
		if path, ok := strings.CutPrefix(what, "package "); ok {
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
