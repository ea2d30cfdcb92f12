package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/calls"
	"github.com/zclconf/go-cty/cty"
)

// placeInSite returns the variables and hosts that every Lua script of the runbook can use. Package calls validates a
// script's calls against such a Place without running the script.
func (bu *builder) placeInSite() calls.Place {
	return calls.Place{NoCluster: bu.cluster == nil, Variables: calls.KeysOf(bu.l.variableBy), Hosts: bu.env.hostNames.hosts}
}

func (bu *builder) placeOfRunbook(s *Script) calls.Place {
	l := bu.l
	place := bu.placeInSite()
	place.Kind = calls.Runbook
	place.HTTP = s.HTTP
	place.Secrets = calls.KeysOf(l.secretBy)
	place.Arguments = append(calls.Names{}, bu.args...)
	place.Tasks = slices.Concat(l.tasks.Names(), l.decls.runbooks.order, l.libraries.runbooks, stockNames())
	place.ArgumentsOf = l.argumentsInLua
	return l.placeInLibrary(place, s)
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
		content, _, _ := runbook.Body.PartialContent(runbookSchema)
		for _, b := range content.Blocks.OfType("argument") {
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
	v, _, _ := a.read(s)
	if v, _ = v.UnmarkDeep(); !v.IsKnown() || !v.Type().IsObjectType() {
		return nil
	}
	place := bu.placeInSite()
	place.NoCluster = len(bu.l.skeleton.clusters) == 0 // a caller may give the runbook one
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
