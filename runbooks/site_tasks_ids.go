package runbooks

import (
	"cmp"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// Document.Tasks lists the objects that a site declares, without a run. A pool with `members = [task.web.id]` would then
// have unknown members, because the task "web" has no result. But a task's output `id` equals its argument `id`, or else
// its name. This file simulates results in which that one output is known.

// knownIDs simulates the result of each task at most once, when another task first refers to it.
type knownIDs struct {
	host      string                       // the host under whose name the results are stored
	unvisited map[string]*engine.Task      // by path
	results   map[string]engine.TaskResult // by the task's name
}

func newKnownIDs(tasks []*engine.Task, host string) knownIDs {
	k := knownIDs{host: host, unvisited: map[string]*engine.Task{}, results: map[string]engine.TaskResult{}}
	for _, t := range tasks {
		k.unvisited[t.Path] = t
	}
	return k
}

// resultsFor returns the results with which the arguments of t can be evaluated.
func (k knownIDs) resultsFor(t *engine.Task) map[string]engine.TaskResult {
	for _, path := range pathsOfTasksUsedBy(t) {
		if used := k.unvisited[path]; used != nil {
			delete(k.unvisited, path)
			k.simulateResult(used)
		}
	}
	return k.results
}

func pathsOfTasksUsedBy(t *engine.Task) []string {
	paths := []string{t.ItemsOf} // the task in `for_each = task.NAME.items`, or ""
	for _, ref := range resultsUsedByAnyItem(t) {
		paths = append(paths, ref.Path)
	}
	return paths
}

// simulateResult adds the result of t to k.results, unless t has no output `id`, or its for_each cannot be evaluated.
func (k knownIDs) simulateResult(t *engine.Task) {
	if !t.Module.Outputs().Type().HasAttribute("id") || t.Values == nil {
		return
	}
	scope := engine.Scope{Results: k.resultsFor(t)} // the id of t may itself come from an earlier task
	result := engine.HostResult{Status: event.Deferred, Forecast: true}
	if t.Items == nil {
		result.Outputs = cty.ObjectVal(outputsWithID(t, scope))
	} else {
		items, unknown, problems := t.Items(scope)
		if unknown != nil || problems.HasErrors() {
			return
		}
		result.Items, result.Outputs = simulateItemOutputs(t, scope, items)
	}
	hosts := map[string]engine.HostResult{k.host: result}
	k.results[t.Name] = engine.TaskResult{Status: event.Deferred, Forecast: true, Hosts: hosts}
}

// simulateItemOutputs returns the outputs of the for_each items, except those whose `when` is false. As in a run, the last
// item's outputs also serve as those of the whole task.
func simulateItemOutputs(t *engine.Task, scope engine.Scope, items []engine.Item) (ofEachItem, ofLastItem cty.Value) {
	byKey := map[string]cty.Value{}
	for _, item := range items {
		scope.Item = &item
		if conditionIsFalse(t, scope) {
			continue
		}
		outputs := outputsWithID(t, scope)
		ofLastItem = cty.ObjectVal(outputs)
		outputs["changed"] = cty.UnknownVal(cty.Bool)
		byKey[item.Key] = cty.ObjectVal(outputs)
	}
	return cty.ObjectVal(byKey), ofLastItem
}

// outputsWithID returns a task's outputs with `id` predicted and all others unknown.
func outputsWithID(t *engine.Task, scope engine.Scope) map[string]cty.Value {
	types, outputs := t.Module.Outputs().Type().AttributeTypes(), map[string]cty.Value{}
	for name := range types {
		outputs[name] = cty.DynamicVal
	}
	args, _ := t.Values(scope).UnmarkDeep()
	if !args.IsKnown() || !args.Type().HasAttribute("id") {
		return outputs
	}
	id := args.GetAttr("id")
	if id.IsNull() {
		id = cty.StringVal(cmp.Or(t.Label, t.Name))
	}
	if typed, err := convert.Convert(id, types["id"]); err == nil {
		outputs["id"] = typed
	}
	return outputs
}
