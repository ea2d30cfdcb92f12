package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// To learn which objects a site declares (see site_tasks.go), this file evaluates a task's arguments without a run, and
// converts them to a rights.Task. The result depends on the task's condition:
//
//	true, or known only in a run        the task with its arguments
//	false everywhere                    the same, but marked Off: the site names the object without managing it
//	false only for this host or item    nothing
//
// If the items or arguments cannot be evaluated, the task is Opaque: it may declare any object of its module.

// taskPerItem returns one entry for each for_each item of a task on one host, or a single entry without for_each.
func taskPerItem(t *engine.Task, host engine.Scope) (all rights.Tasks) {
	opaque := rights.Task{Module: t.Module.Spec().Name, Label: cmp.Or(t.Label, t.Name), Opaque: true}
	scopes := []engine.Scope{host}
	if t.Items != nil {
		items, unknown, problems := t.Items(host)
		if unknown != nil || problems.HasErrors() {
			return rights.Tasks{opaque}
		}
		scopes = lists.Map(items, func(item engine.Item) engine.Scope {
			return engine.Scope{Host: host.Host, Item: &item, Results: host.Results}
		})
	}
	for _, scope := range scopes {
		switch {
		case !conditionIsFalse(t, scope):
			all = append(all, withValues(opaque, t.Values(scope)))
		case conditionIsFalse(t, engine.Scope{Results: host.Results}): // off regardless of host and item
			named := withValues(opaque, t.Values(scope)).Values
			all = append(all, rights.Task{Module: opaque.Module, Label: opaque.Label, Values: named, Off: true})
		}
	}
	return all
}

// values implements engine.Task.Values: it returns the evaluated arguments, or an unknown value after an error.
func (a *arguments) values(s engine.Scope) cty.Value {
	v, _, problems := a.read(s)
	if problems.HasErrors() {
		return cty.DynamicVal
	}
	return v
}

// withValues returns t with the known parts of the evaluated arguments as strings, and the names of the unknown ones.
func withValues(t rights.Task, args cty.Value) rights.Task {
	args, _ = args.UnmarkDeep()
	if !args.IsKnown() {
		return t
	}
	t.Opaque, t.Values = false, map[string][]string{}
	for name, v := range args.AsValueMap() {
		if !v.IsWhollyKnown() {
			t.Unknown = append(t.Unknown, name)
		}
		if v.IsKnown() && !v.IsNull() {
			t.Values[name] = knownTexts(v)
			addBlockValues(t.Values, name, v)
		}
	}
	return t
}

// addBlockValues lists the arguments of repeated blocks under names such as "disk.device", and each block's own under "disk.0.device".
func addBlockValues(values map[string][]string, name string, blocks cty.Value) {
	if !blocks.CanIterateElements() {
		return
	}
	for i, block := range blocks.AsValueSlice() {
		if !block.IsKnown() || block.IsNull() || !block.Type().IsObjectType() {
			continue
		}
		for argument, v := range block.AsValueMap() {
			key := name + "." + argument
			values[key] = append(values[key], knownTexts(v)...)
			values[fmt.Sprintf("%s.%d.%s", name, i, argument)] = knownTexts(v)
		}
	}
}

func knownTexts(v cty.Value) (texts []string) {
	if !v.IsKnown() || v.IsNull() {
		return nil
	}
	if v.CanIterateElements() {
		return slices.Concat(lists.Map(v.AsValueSlice(), knownTexts)...)
	}
	if text, err := convert.Convert(v, cty.String); err == nil {
		return []string{text.AsString()}
	}
	return nil
}
