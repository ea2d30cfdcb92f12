package runbooks

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// The recovery of a lost cluster should restore as much as it can (ADR 117). If the password of one storage is lost too, the
// other storages must still be set up. So a recovery differs from other runs in two ways:
//
//   - A secret that cannot be read does not fail the load. It fails only the tasks that use it.
//   - A failed task does not stop the run, unless that task creates the cluster.

// isRecovery reports whether the site is loaded for the built-in runbook recover or recover_complete.
func (l *loader) isRecovery() bool {
	_, own := l.decls.runbooks.get(l.opts.Runbook)
	return !own && (l.opts.Runbook == "recover" || l.opts.Runbook == "recover_complete")
}

// recordUnreadSecret handles a secret that could not be read. Normally the load fails. For an optional secret, or in a
// recovery, the reason is saved in l.unread instead.
func (l *loader) recordUnreadSecret(name string, why diag.List, isOptional bool) {
	if !isOptional && !l.isRecovery() {
		l.report(why)
		return
	}
	l.unread = maps.Collect(maps.All(l.unread)) // Copy the map, because l may be a shallow copy of another loader.
	l.unread[name] = why
}

// keepGoing adapts the site's tasks to a recovery.
func (l *loader) keepGoing(steps []engine.Step) {
	for _, t := range tasksIn(steps...) {
		essential := traits.Of(t.Module).CreatesCluster
		if !essential && t.OnFailure != engine.Ignore {
			t.OnFailure = engine.KeepGoing
		}
		if len(l.unread) > 0 { // some secrets could not be read
			l.failWithoutSecret(t)
		}
	}
}

// failWithoutSecret makes a task fail if it uses a secret that could not be read. Such a secret evaluates to an unknown
// value, for which the plan would otherwise merely defer the task.
func (l *loader) failWithoutSecret(t *engine.Task) {
	taskArguments, evaluate := l.argumentsOf[t], t.Args
	if taskArguments == nil {
		return
	}
	problems := l.unreadSecretsToBlame(taskArguments)
	t.Args = func(s engine.Scope) (any, *engine.Unknown, diag.List) {
		args, unknown, diags := evaluate(s)
		if unknown != nil && len(problems) > 0 {
			return nil, nil, problems
		}
		return args, unknown, diags
	}
}

// unreadSecretsToBlame returns the errors to report if a task's arguments turn out to be unknown.
func (l *loader) unreadSecretsToBlame(a *arguments) diag.List {
	namedInTask := slices.Sorted(maps.Keys(maps.Collect(l.secretsIn(a.body))))
	used := lists.AppendNew(namedInTask, a.uses.secrets...) // This adds those in the runbook's arguments and local values.
	if problems := l.whySecretsAreUnread(used); len(problems) > 0 {
		return problems
	}
	if needsResultsOrFacts := len(a.uses.tasks) > 0 || a.uses.facts; needsResultsOrFacts {
		return nil // Unknown arguments are normal for this task.
	}
	// Nothing else explains an unknown argument, so one of the unread secrets must have reached the task indirectly.
	return l.whySecretsAreUnread(slices.Sorted(maps.Keys(l.unread)))
}

func (l *loader) whySecretsAreUnread(names []string) (problems diag.List) {
	for _, name := range names {
		problems = append(problems, l.unread[name]...)
	}
	return problems
}
