package engine

import (
	"reflect"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/zclconf/go-cty/cty"
)

// forecast is the result of a task whose changes are not made yet: the outputs that follow from its arguments. It is
// nil if the module knows none.
func (n *node) forecast(t *target, args any) *HostResult {
	m, ok := n.task.Module.(module.Foreseer)
	if !ok {
		return nil
	}
	var known any
	// After a panic nothing is known; Read, which gives the same values, reports it in the run.
	_ = guard(n.spec.Name, func() error { known = m.Known(t, args); return nil })
	if known == nil {
		return nil
	}
	outputs := attributes(n.encode(known))
	for name, zero := range attributes(n.encode(reflect.Zero(reflect.TypeOf(known)).Interface())) {
		if outputs[name].RawEquals(zero) {
			outputs[name] = cty.DynamicVal
		}
	}
	return &HostResult{Status: event.Deferred, Forecast: true, Outputs: cty.ObjectVal(outputs)}
}

// attributes takes outputs apart. Each keeps the marks of the whole.
func attributes(outputs cty.Value) map[string]cty.Value {
	all := map[string]cty.Value{}
	if outputs == cty.NilVal || outputs.IsNull() {
		return all
	}
	plain, marks := outputs.Unmark()
	for name, v := range plain.AsValueMap() {
		all[name] = v.WithMarks(marks)
	}
	return all
}

// joinResults is the result of a task on a host, from those of its items. Its outputs are those of the last one that ran.
func joinResults(items []*Item, results []HostResult) HostResult {
	if len(items) == 1 && items[0] == nil {
		return results[0]
	}
	all := HostResult{Status: event.Skipped}
	byKey := make(map[string]cty.Value, len(items))
	for i, r := range results {
		if r.Status == "" || r.Status == event.Skipped {
			continue
		}
		all.Status, all.Outputs = worse(all.Status, r.Status), r.Outputs
		all.Changed, all.Forecast = all.Changed || r.Changed, all.Forecast || r.Forecast
		parts := attributes(r.Outputs)
		if parts["changed"] = cty.BoolVal(r.Changed); r.Forecast {
			parts["changed"] = cty.UnknownVal(cty.Bool)
		}
		byKey[items[i].Key] = cty.ObjectVal(parts)
	}
	all.Items = cty.ObjectVal(byKey)
	return all
}
