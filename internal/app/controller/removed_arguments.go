package controller

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/calls"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/runbooks"
)

// withoutRemovedArguments turns the recorded arguments that acceptances have replaced into --accept. A saved plan with such
// an argument is stale. This needs the loaded site, because its own runbook may declare an argument of the same name.
func (r Request) withoutRemovedArguments(doc *runbooks.Document) (Request, error) {
	declared := argumentNames(runbookInfo(doc, r.Runbook).Arguments)
	replacements := map[string][]string{}
	for _, text := range r.Arguments {
		a, _ := runbooks.ParseAssignment(text) // the load has checked it
		names, removed := checks.Replacement(a.Name, a.Words())
		if slices.Contains(declared, a.Name) {
			if r.Saved == nil && slices.Contains(r.recordedArguments, text) { // the argument stays, with the answers to questions
				replacements[a.Name], _ = checks.Replacement(a.Name, checks.BootWarningsIn(r.Runbook, a.Name, a.Words()))
			}
			continue
		}
		if !removed {
			continue
		}
		if r.Saved != nil {
			advice := strings.TrimSpace(remedy.Flags("--accept", names))
			return r, &engine.StaleError{Differences: []string{"the runbook has no argument " + a.Name + "; use " + cmp.Or(advice, "--accept NAME")}}
		}
		replacements[a.Name] = names // the last value counts
	}
	for _, name := range slices.Sorted(maps.Keys(replacements)) {
		r.Accept = lists.AppendNew(slices.Clone(r.Accept), replacements[name]...)
		r.translatedAccept = slices.Concat(r.translatedAccept, replacements[name])
		r.Arguments = lists.Filter(r.Arguments, func(text string) bool { return assignedName(text) != name || slices.Contains(declared, name) })
	}
	return r, nil
}

// removedArgumentsInScript finds removed arguments in the text of a script file. The loader checks the scripts of the site.
func (s *session) removedArgumentsInScript() (found diag.List) {
	for _, call := range s.taskCalls() {
		name := calledName(call)
		if len(call.Args) < 2 {
			continue
		}
		given, _ := call.Args[1].(map[string]lua.Value)
		declared := argumentNames(runbooks.BuiltInArguments(name))
		if own := runbookInfo(s.doc, name); own.Name != "" {
			declared = argumentNames(own.Arguments)
		} else if m, ok := s.doc.Modules.Get(name); ok {
			declared = calls.KeysOf(m.Args().Type().AttributeTypes())
		}
		if text := calls.DescribeRemoved(name, given, declared); text != "" {
			found = append(found, diag.Error(diag.UnknownArgument, text, call.At)...)
		}
	}
	return found
}

func argumentNames(all []runbooks.Argument) []string {
	return lists.Map(all, func(a runbooks.Argument) string { return a.Name })
}

// RemovedArguments returns a warning for each argument of the plan that its built-in runbook no longer has.
func (p *SavedPlan) RemovedArguments() (warnings []string) {
	current := argumentNames(runbooks.BuiltInArguments(p.plan.Runbook))
	for _, name := range lists.Without(lists.Map(p.Args, assignedName), current...) {
		if checks.DescribeRemoved(p.plan.Runbook, name, nil) != "" {
			warnings = append(warnings, "the built-in runbook has no argument "+name+", so this plan is stale: plan again, with --accept")
		}
	}
	return warnings
}
