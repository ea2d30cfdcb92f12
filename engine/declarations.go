package engine

import (
	"cmp"
	"iter"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/rights"
)

// A module sometimes needs to know what other tasks declare. For example, the preflight check finds a node outside the
// cluster, and asks whether a later task will join that node. This file answers by evaluating the arguments of those tasks
// ahead of time. Errors are ignored here, and are reported when each task is planned.

// SiteTasks implements module.Tasks. It returns the tasks of all runbooks of the site.
// A script's task that revokes undeclared access gets nil, because only a run knows which access the script grants.
func (t *target) SiteTasks() rights.Site {
	if _, revokes := t.n.task.Module.NewArgs().(rights.Surveyor); revokes && t.b.scripted {
		return nil
	}
	return t.e.cfg.SiteTasks
}

// Declarations implements module.Tasks. It yields the name and the arguments of this runbook's tasks, once for each
// for_each item. wanted selects the modules by the type of their arguments. If host is set, only the tasks on that host count.
func (t *target) Declarations(host string, wanted func(args any) bool) iter.Seq2[string, any] {
	results := t.results
	if t.run != nil {
		results = t.run.results.view()
	}
	return func(yield func(string, any) bool) {
		for _, other := range t.b.nodes {
			task := other.task
			if !wanted(task.Module.NewArgs()) {
				continue
			}
			for _, scope := range t.declarationScopes(other, host, results) {
				args := knownArguments(task, scope)
				if args != nil && !yield(cmp.Or(task.Label, task.Name), args) {
					return
				}
			}
		}
	}
}

// declarationScopes returns the scopes in which to evaluate task n, or none if the task does not run on host. Without a host,
// every task is evaluated for the host of the module that asks.
func (t *target) declarationScopes(n *node, host string, results map[string]TaskResult) []Scope {
	evaluatedFor := &t.hosts[0]
	if host != "" {
		hosts, _, _ := t.e.hostsOf(t.b, n, Scope{Results: results})
		if !n.isSelectedForRun() || !slices.Contains(hosts, host) {
			return nil
		}
		evaluatedFor = t.b.host(host)
	}
	return scopesOf(n.task, t.e.scope(t.b, n, evaluatedFor, nil, results))
}

// scopesOf returns one scope for each known for_each item, or only s for a task without for_each.
func scopesOf(t *Task, s Scope) (all []Scope) {
	if t.Items == nil {
		return []Scope{s}
	}
	items, unknown, _ := t.Items(Scope{Results: s.Results})
	if unknown != nil { // they may depend on the host
		items, _, _ = t.Items(s)
	}
	for i := range items {
		s.Item = &items[i]
		all = append(all, s)
	}
	return all
}

// knownArguments evaluates a task's arguments, with zero values for the parts that are not known yet. It returns nil if the
// task's condition is false, or if its arguments are invalid.
//
// A task that lets the run keep going after a failure is an exception. The other tasks will still run and need its
// declaration, so they get the valid part.
func knownArguments(t *Task, s Scope) any {
	if t.When != nil {
		if runs, unknown, _ := t.When(s); !runs && unknown == nil {
			return nil
		}
	}
	args, unknown, problems := t.Args(s)
	switch {
	case problems.HasErrors() && t.OnFailure == KeepGoing && t.KnownArgs != nil:
		return t.KnownArgs(s)
	case problems.HasErrors():
		return nil
	case unknown != nil && t.KnownArgs != nil:
		return t.KnownArgs(s)
	}
	return args
}
