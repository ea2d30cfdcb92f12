package runbooks

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// keepGoing lets a recovery go on without any task of the site, except one on which all others rest (ADR 117).
func (l *loader) keepGoing(steps []engine.Step) {
	for _, t := range tasksIn(steps...) {
		if !traits.Of(t.Module).CarriesAll && t.OnFailure != engine.Ignore {
			t.OnFailure = engine.KeepGoing
		}
		if len(l.unread) > 0 {
			l.failWithoutSecret(t)
		}
	}
}

// failWithoutSecret makes a secret that was not read the problem of a task that uses it, which would else be deferred.
func (l *loader) failWithoutSecret(t *engine.Task) {
	a, evaluate := l.argumentsOf[t], t.Args
	if a == nil {
		return
	}
	var problems diag.List
	direct := slices.Sorted(maps.Keys(maps.Collect(l.secretsIn(a.body))))
	for _, name := range lists.AppendNew(direct, a.uses.secrets...) {
		problems = append(problems, l.unread[name]...)
	}
	needsNoRun := len(a.uses.tasks) == 0 && !a.uses.facts
	if len(problems) == 0 && needsNoRun { // a local value may bring the secret
		for _, name := range slices.Sorted(maps.Keys(l.unread)) {
			problems = append(problems, l.unread[name]...)
		}
	}
	t.Args = func(s engine.Scope) (any, *engine.Unknown, diag.List) {
		args, unknown, diags := evaluate(s)
		if unknown != nil && len(problems) > 0 {
			return nil, nil, problems
		}
		return args, unknown, diags
	}
}

// isRecovery reports whether the files are loaded for the built-in runbook of a recovery, or of its end.
func (l *loader) isRecovery() bool {
	_, own := l.decls.runbooks.get(l.opts.Runbook)
	return !own && (l.opts.Runbook == "recover" || l.opts.Runbook == "recover_complete")
}

// recordUnreadSecret notes why a secret has no value. That is an error of the files, unless it is excused or this is a recovery.
func (l *loader) recordUnreadSecret(name string, why diag.List, excused bool) {
	if !excused && !l.isRecovery() {
		l.report(why)
		return
	}
	l.unread = maps.Collect(maps.All(l.unread)) // copies of the loader share the old map
	l.unread[name] = why
}

// givenArguments are those of the command line that may be shown, each once, as NAME=VALUE.
func (l *loader) givenArguments(declared []*Variable) (given []string) {
	values := map[string]string{}
	for _, a := range l.opts.Arguments {
		values[a.Name] = a.Value
	}
	for _, v := range declared {
		if value, ok := values[v.Name]; ok && !v.Sensitive {
			given = append(given, v.Name+"="+value)
		}
	}
	return given
}
