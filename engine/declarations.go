package engine

import (
	"cmp"
	"iter"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/rights"
)

// Declarations implements depends.Declarer, through which a module sees what other tasks declare. It yields the name
// and the known arguments of each wanted task, restricted to a host unless host is "". Evaluation errors are ignored
// here, and are reported when the task itself is planned.
func (t *target) Declarations(host string, wanted func(args any) bool) iter.Seq2[string, any] {
	results := t.results
	if t.run != nil {
		results = t.run.results.view()
	}
	return func(yield func(string, any) bool) {
		for _, n := range t.b.nodes {
			if !wanted(n.task.Module.NewArgs()) { // The caller selects modules by the type of their arguments.
				continue
			}
			for _, s := range t.declarationScopes(n, host, results) {
				if args := knownArguments(n.task, s); args != nil && !yield(cmp.Or(n.task.Label, n.task.Name), args) {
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

// knownArguments evaluates a task's arguments as far as they are known. It returns nil if the task's condition is
// false or its arguments are invalid. Task.KnownArgs is like Task.Args, with zero values for the parts that are not known.
func knownArguments(t *Task, s Scope) any {
	if t.When != nil {
		if runs, unknown, _ := t.When(s); !runs && unknown == nil {
			return nil
		}
	}
	args, unknown, problems := t.Args(s)
	switch {
	case problems.HasErrors() && t.OnFailure == KeepGoing && t.KnownArgs != nil: // the run continues, so other tasks need this declaration
		return t.KnownArgs(s)
	case problems.HasErrors():
		return nil
	case unknown != nil && t.KnownArgs != nil:
		return t.KnownArgs(s)
	}
	return args
}

// SiteTasks implements rights.Informed.
func (t *target) SiteTasks() rights.Site { return t.e.cfg.SiteTasks }
