package runbooks

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// The recovery of a lost cluster should restore as much as it can. So a failed task does not stop the run, and a secret
// that cannot be read fails only the tasks that use it, instead of the whole load.

// keepGoing lets the recovery of a lost cluster continue when one of the site's tasks fails, unless all other tasks
// depend on that task (ADR 117).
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

// failWithoutSecret makes a task fail if it uses a secret that could not be read. Otherwise the task's arguments would
// merely be unknown, and the plan would defer the task.
func (l *loader) failWithoutSecret(t *engine.Task) {
	taskArguments, evaluate := l.argumentsOf[t], t.Args
	if taskArguments == nil {
		return
	}
	var problems diag.List
	direct := slices.Sorted(maps.Keys(maps.Collect(l.secretsIn(taskArguments.body))))
	for _, name := range lists.AppendNew(direct, taskArguments.uses.secrets...) {
		problems = append(problems, l.unread[name]...)
	}
	knownBeforeRun := len(taskArguments.uses.tasks) == 0 && !taskArguments.uses.facts
	// A task can also get a secret through a local value. If it waits for no result or fact, an unknown argument
	// points to such a secret, so all unread secrets are named.
	if len(problems) == 0 && knownBeforeRun {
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

// recordUnreadSecret reports why a secret could not be read. If isOptional is set, or in a recovery, it saves the reason
// in l.unread instead of failing the load.
func (l *loader) recordUnreadSecret(name string, why diag.List, isOptional bool) {
	if !isOptional && !l.isRecovery() {
		l.report(why)
		return
	}
	l.unread = maps.Collect(maps.All(l.unread)) // copies of the loader share the old map
	l.unread[name] = why
}
