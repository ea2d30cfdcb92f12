package runbooks

import (
	"cmp"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// knownIDs simulates task results for Document.Tasks, which lists the objects that a site declares without a run. An
// argument such as `members = [task.web.id]` would then be unknown. But a task's output `id` equals its argument `id`,
// or else its name, so this one output can be predicted.
type knownIDs struct {
	host    string
	waiting map[string]*engine.Task // the tasks without a simulated result yet, by path
	results map[string]engine.TaskResult
}

func newKnownIDs(tasks []*engine.Task, host string) knownIDs {
	k := knownIDs{host: host, waiting: map[string]*engine.Task{}, results: map[string]engine.TaskResult{}}
	for _, t := range tasks {
		k.waiting[t.Path] = t
	}
	return k
}

// resultsFor simulates the results of the tasks that t refers to, and returns all results simulated so far.
func (k knownIDs) resultsFor(t *engine.Task) map[string]engine.TaskResult {
	paths := []string{t.ItemsOf}
	if t.Refers != nil {
		for _, ref := range t.Refers(nil) {
			paths = append(paths, ref.Path)
		}
	}
	for _, path := range paths {
		if earlier := k.waiting[path]; earlier != nil {
			delete(k.waiting, path)
			k.simulateResult(earlier)
		}
	}
	return k.results
}

func (k knownIDs) simulateResult(t *engine.Task) {
	if !t.Module.Outputs().Type().HasAttribute("id") || t.Values == nil {
		return
	}
	scope := engine.Scope{Results: k.resultsFor(t)}
	result := engine.HostResult{Status: event.Deferred, Forecast: true}
	if t.Items == nil {
		result.Outputs = cty.ObjectVal(outputsWithID(t, scope))
	} else {
		items, unknown, problems := t.Items(scope)
		if unknown != nil || problems.HasErrors() {
			return
		}
		byKey := map[string]cty.Value{}
		for _, item := range items {
			scope.Item = &item
			if switchedOff(t, scope) {
				continue
			}
			outputs := outputsWithID(t, scope)
			result.Outputs = cty.ObjectVal(outputs)
			outputs["changed"] = cty.UnknownVal(cty.Bool)
			byKey[item.Key] = cty.ObjectVal(outputs)
		}
		result.Items = cty.ObjectVal(byKey)
	}
	hosts := map[string]engine.HostResult{k.host: result}
	k.results[t.Name] = engine.TaskResult{Status: event.Deferred, Forecast: true, Hosts: hosts}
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
