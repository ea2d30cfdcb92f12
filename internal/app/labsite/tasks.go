package labsite

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// onNode is what a task declares for one node.
type onNode[A any] struct {
	host int // its place in the inventory, and so in the lab
	task string
	args A
	all  any // the module's own arguments
	// whole is false if some arguments are known only in a run.
	whole bool
}

// onNodes evaluates the tasks of a module for each of their nodes, as far as that is possible without a run. A has
// some of the fields of the module's arguments.
func onNodes[A any](doc *runbooks.Document, module string) []onNode[A] {
	return slices.DeleteFunc(onHosts[A](doc, module), func(o onNode[A]) bool { return !o.whole || doc.Site.Hosts[o.host].Node == nil })
}

// onHosts is onNodes for all hosts, and also for tasks of which only some arguments are known.
func onHosts[A any](doc *runbooks.Document, module string) (all []onNode[A]) {
	for _, rb := range doc.Builds() {
		for _, task := range tasksOf(module, rb.Steps) {
			for _, host := range hostsOf(task, rb) {
				for _, scope := range scopesOn(task, &rb.Site.Hosts[host]) {
					scope.Host = &rb.Site.Hosts[host]
					if one := (onNode[A]{host: host, task: cmp.Or(task.Label, task.Name)}); one.evaluate(doc, task, scope) {
						all = append(all, one)
					}
				}
			}
		}
	}
	return all
}

func hostsOf(task *engine.Task, rb *engine.Runbook) (places []int) {
	var hosts []string
	if task.Hosts != nil {
		hosts, _, _ = task.Hosts(engine.Scope{}) // what is not known counts as the whole cluster
	}
	if hosts == nil && rb.Cluster != nil {
		hosts = rb.Cluster.Nodes
	}
	for i, h := range rb.Site.Hosts {
		if hosts == nil || slices.Contains(hosts, h.Name) {
			places = append(places, i)
		}
	}
	return places
}

func (o *onNode[A]) evaluate(doc *runbooks.Document, task *engine.Task, scope engine.Scope) (known bool) {
	o.all, o.whole = knownArguments(doc, task, scope)
	return o.all != nil && convert(o.all, &o.args)
}

// convert copies the fields of a module's arguments that another type has too.
func convert(args, into any) (ok bool) {
	text, err := json.Marshal(args)
	return err == nil && json.Unmarshal(text, into) == nil
}

// knownArguments are those that need no run; nil if they are wrong.
func knownArguments(doc *runbooks.Document, task *engine.Task, scope engine.Scope) (args any, whole bool) {
	args, unknown, problems := task.Args(scope)
	switch {
	case problems.HasErrors():
		return nil, false
	case unknown != nil:
		return doc.KnownArguments(task, scope), false
	}
	return args, true
}

func tasksOf(module string, steps []engine.Step) []*engine.Task {
	var out []*engine.Task
	for _, step := range steps {
		switch s := step.(type) {
		case *engine.Task:
			if s.Module != nil && s.Module.Spec().Name == module {
				out = append(out, s)
			}
		case *engine.Parallel:
			out = append(out, tasksOf(module, s.Steps)...)
		case *engine.Rolling:
			out = append(out, tasksOf(module, s.Steps)...)
		}
	}
	return out
}

// scopesOn are the items of a task with for_each, or one empty scope. The host may be nil.
func scopesOn(task *engine.Task, host *inventory.Host) []engine.Scope {
	if task.Items == nil {
		return []engine.Scope{{}}
	}
	items, unknown, problems := task.Items(engine.Scope{Host: host})
	if problems.HasErrors() || unknown != nil {
		return nil
	}
	var out []engine.Scope
	for i := range items {
		out = append(out, engine.Scope{Item: &items[i]})
	}
	return out
}
