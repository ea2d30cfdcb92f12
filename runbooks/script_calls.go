package runbooks

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/calls"
	"github.com/zclconf/go-cty/cty"
)

// While the site is loaded, package calls checks Lua scripts without running them, and finds mistakes such as a
// misspelled module in task("servcie"). It needs a calls.Place, which lists the hosts, variables, secrets and tasks
// that the script may name. This file builds the Place for a script runbook, and for the script of a single task.
//
// A nil calls.Names means that the names are unknown, so any is accepted. An empty one accepts none.
//
// A script belongs either to the site or to a library, which is a shared folder of runbooks and modules. Inside the library
// "ops", a script calls that library's module "backup". The site knows the same module by its qualified name, "ops.backup".

// namesInSite returns the variables and hosts that every Lua script of the runbook can use.
func (bu *builder) namesInSite() calls.Place {
	return calls.Place{NoCluster: bu.cluster == nil, Variables: calls.KeysOf(bu.l.variableBy), Hosts: bu.env.hostNames.hosts}
}

// namesForRunbook returns the Place of a script runbook. Its task() can call any module, and the runbooks of the site, of the
// libraries, and of pxrun itself (stockNames).
func (bu *builder) namesForRunbook(s *Script) calls.Place {
	l := bu.l
	place := bu.namesInSite()
	place.Kind = calls.Runbook
	place.HTTP = s.HTTP
	place.Secrets = calls.KeysOf(l.secretBy)
	place.Arguments = append(calls.Names{}, bu.args...) // never nil
	place.Tasks = slices.Concat(l.tasks.Names(), l.decls.runbooks.order, l.libraries.runbooks, stockNames())
	place.ArgumentsOf = l.argumentsInLua
	return l.restrictToLibrary(place, s)
}

// argumentsInLua returns the argument names that Lua's task() accepts for a module or a runbook.
func (l *loader) argumentsInLua(task string) calls.Names {
	names := calls.Names{}
	if m, ok := l.tasks.Get(task); ok {
		for _, f := range m.Args().Fields() {
			names = append(names, f.Name)
		}
		return append(names, "hosts", "timeout", "sensitive")
	}
	if runbook, ok := l.callable(task); ok {
		for _, b := range runbookContent(runbook).Blocks.OfType("argument") {
			names = append(names, b.Labels[0])
		}
	}
	return names
}

// callChecker is implemented by the arguments of modules that run a script.
type callChecker interface{ CheckCalls(calls.Place) diag.List }

// checkCalls reports the invalid calls in the script of a task, a hook or a gate.
func (bu *builder) checkCalls(a *arguments, s engine.Scope) diag.List {
	if _, scripted := a.module.NewArgs().(callChecker); !scripted {
		return nil
	}
	v, _, _ := a.read(s) // the arguments as an HCL value; a.known decodes the known ones into the module's struct
	if v, _ = v.UnmarkDeep(); !v.IsKnown() || !v.Type().IsObjectType() {
		return nil
	}
	place := bu.namesInSite()
	place.NoCluster = len(bu.l.skeleton.clusters) == 0 // a runbook without a cluster may inherit one from its caller
	place.Secrets = keysIn(v.AsValueMap()["secrets"])
	return a.known(s).(callChecker).CheckCalls(place)
}

// keysIn returns the keys of a map whose values may be unknown. It returns nil if the keys are unknown too.
func keysIn(v cty.Value) calls.Names {
	switch {
	case v == cty.NilVal || v.IsNull():
		return calls.Names{}
	case v.IsKnown() && (v.Type().IsMapType() || v.Type().IsObjectType()):
		return calls.KeysOf(v.AsValueMap())
	}
	return nil
}

// calledTasks returns the qualified names of the modules and runbooks that a script calls.
func (l *loader) calledTasks(script scriptFile) []string {
	if script.code == nil {
		return nil
	}
	lib := l.libraries.all.Holding(script.code.Name) // nil for a script of the site, whose names Qualify leaves unchanged
	return valuesOf(calls.Tasks(script.uses), lib.Qualify)
}

// restrictToLibrary adjusts the names against which a script is validated: a library's script cannot use the site's
// secrets, variables, modules or runbooks.
func (l *loader) restrictToLibrary(place calls.Place, s *Script) calls.Place {
	if s.Code == nil {
		return place
	}
	if lib := l.libraries.all.Holding(s.Code.Name); lib != nil {
		place.Secrets, place.Variables = calls.Names{}, calls.Names{}
		place.Tasks = slices.Concat(l.opts.Modules.Names(), slices.Sorted(maps.Keys(lib.Tasks)), stockNames())
		place.ArgumentsOf = func(task string) calls.Names { return l.argumentsInLua(lib.Qualify(task)) }
	}
	return place
}
