package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
)

// These helpers inspect the engine's steps before a run. Evaluating a step's Hosts or When with an empty engine.Scope
// gives what is known without a host and without task results.

// hostsBeforeRun returns nil if there is no selector, or if only a run knows the hosts. It ignores errors.
func hostsBeforeRun(selector hostSelector) (names []string) {
	if selector != nil {
		names, _, _ = selector(engine.Scope{})
	}
	return names
}

// hostsOfSteps are the hosts that steps name, as far as that is known before they run.
func hostsOfSteps(steps []engine.Step) (hosts []string) {
	for _, step := range steps {
		switch s := step.(type) {
		case *engine.Task:
			named := hostsBeforeRun(s.Hosts)
			hosts = append(hosts, possibleDelegates(s, named)...)
			hosts = append(hosts, named...)
		case *engine.Parallel:
			hosts = append(hosts, hostsOfSteps(s.Steps)...)
		case *engine.Rolling:
			named := hostsBeforeRun(s.Over)
			hosts = append(hosts, hostsOfSteps(slices.Concat(s.Steps, s.Between))...)
			hosts = append(hosts, named...)
		}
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
	return condition{evaluate: t.When}.isFalse(scope)
}
