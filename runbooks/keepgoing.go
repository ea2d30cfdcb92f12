package runbooks

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// keepGoing lets the recovery of a lost cluster continue when one of the site's tasks fails, unless all other tasks
// depend on that task (ADR 117).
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

// failWithoutSecret makes a task fail if it uses a secret that could not be read. Otherwise the task's arguments would
// merely be unknown, and the plan would defer the task.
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

// isRecovery reports whether the site is loaded for the built-in runbook recover or recover_complete.
func (l *loader) isRecovery() bool {
	_, own := l.decls.runbooks.get(l.opts.Runbook)
	return !own && (l.opts.Runbook == "recover" || l.opts.Runbook == "recover_complete")
}

// recordUnreadSecret reports why a secret could not be read. If excused is set, or in a recovery, it saves the reason
// in l.unread instead of failing the load.
func (l *loader) recordUnreadSecret(name string, why diag.List, excused bool) {
	if !excused && !l.isRecovery() {
		l.report(why)
		return
	}
	l.unread = maps.Collect(maps.All(l.unread)) // copies of the loader share the old map
	l.unread[name] = why
}

// givenArguments returns the command line's arguments as NAME=VALUE, without duplicates and sensitive arguments.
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
