package module

import (
	"fmt"
	"maps"
	"slices"
)

// Registry is a set of modules by name. It is a value: tests make their own.
type Registry struct {
	byName map[string]Module
	order  []string
}

// NewRegistry makes a registry. Two modules of one name are a mistake of the programmer and panic.
func NewRegistry(modules ...Module) Registry {
	r := Registry{byName: make(map[string]Module, len(modules))}
	for _, m := range modules {
		name := m.Spec().Name
		if _, twice := r.byName[name]; twice {
			panic(fmt.Sprintf("module %q is registered twice", name))
		}
		r.byName[name], r.order = m, append(r.order, name)
	}
	return r
}

// With is the registry with more modules. Those of a name that is taken take its place.
func (r Registry) With(modules ...Module) Registry {
	more := Registry{make(map[string]Module, len(r.byName)+len(modules)), slices.Clone(r.order)}
	maps.Copy(more.byName, r.byName)
	for _, m := range modules {
		name := m.Spec().Name
		if more.byName[name] == nil {
			more.order = append(more.order, name)
		}
		more.byName[name] = m
	}
	return more
}

// Get returns the module of a name.
func (r Registry) Get(name string) (Module, bool) {
	m, ok := r.byName[name]
	return m, ok
}

// All lists the modules in the order in which they were given.
func (r Registry) All() []Module {
	all := make([]Module, len(r.order))
	for i, name := range r.order {
		all[i] = r.byName[name]
	}
	return all
}

// Names lists the modules in alphabetical order.
func (r Registry) Names() []string { return slices.Sorted(maps.Keys(r.byName)) }
