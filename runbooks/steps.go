package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
)

// These helpers inspect the engine's steps before a run. Evaluating a step's Hosts or When with an empty engine.Scope
// gives what is known without a host and without task results.

// hostsOfSteps are the hosts that steps name, as far as that is known before they run.
func hostsOfSteps(steps []engine.Step) (hosts []string) {
	for _, step := range steps {
		var named []string
		switch s := step.(type) {
		case *engine.Task:
			if s.Hosts != nil {
				named, _, _ = s.Hosts(engine.Scope{})
			}
			hosts = append(hosts, possibleDelegates(s, named)...)
		case *engine.Parallel:
			named = hostsOfSteps(s.Steps)
		case *engine.Rolling:
			named, _, _ = s.Over(engine.Scope{})
			hosts = append(hosts, hostsOfSteps(slices.Concat(s.Steps, s.Between))...)
		}
		hosts = append(hosts, named...)
	}
	return hosts
}

// tasksIn lists the tasks of some steps in order, including those inside parallel and rolling blocks.
func tasksIn(steps ...engine.Step) (all []*engine.Task) {
	for _, step := range steps {
		switch s := step.(type) {
		case *engine.Task:
			all = append(all, s)
		case *engine.Parallel:
			all = append(all, tasksIn(s.Steps...)...)
		case *engine.Rolling:
			all = append(all, tasksIn(s.Steps...)...)
		}
	}
	return all
}

// conditionIsFalse reports whether a task is sure not to run.
func conditionIsFalse(t *engine.Task, scope engine.Scope) bool {
	if t.When == nil {
		return false
	}
	runs, unknown, problems := t.When(scope)
	return !runs && unknown == nil && !problems.HasErrors()
}
