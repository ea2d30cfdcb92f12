package engine

import (
	"cmp"
	"reflect"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/zclconf/go-cty/cty"
)

// forecast predicts a task's result before its changes are made. Only the outputs that follow from the arguments are
// known. It returns nil if the module cannot predict any output.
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
	// The module leaves the outputs that it cannot predict at their zero value. Mark those as unknown.
	outputs := attributes(n.encode(known))
	for name, zero := range attributes(n.encode(reflect.Zero(reflect.TypeOf(known)).Interface())) {
		if outputs[name].RawEquals(zero) {
			outputs[name] = cty.DynamicVal
		}
	}
	return &HostResult{Status: event.Deferred, Forecast: true, Outputs: cty.ObjectVal(outputs)}
}

// attributes converts an object of outputs to a map. Each value inherits the object's cty marks, which flag secrets.
func attributes(outputs cty.Value) map[string]cty.Value {
	all := map[string]cty.Value{}
	if outputs == cty.NilVal || outputs.IsNull() || !outputs.IsKnown() {
		return all
	}
	plain, marks := outputs.Unmark()
	for name, v := range plain.AsValueMap() {
		all[name] = v.WithMarks(marks)
	}
	return all
}

// joinResults combines the results of a task's for_each items on one host. Outputs comes from the last item that ran.
func joinResults(items []*Item, results []HostResult) HostResult {
	if len(items) == 1 && items[0] == nil { // a task without for_each
		return results[0]
	}
	all := HostResult{Status: event.Skipped}
	ran := make(map[string]cty.Value, len(items))
	others := map[string]cty.Value{} // the items that were skipped, did not run, or failed
	for i, r := range results {
		if r.Outputs != cty.NilVal {
			all.Outputs = r.Outputs
		}
		parts := attributes(r.Outputs)
		parts["changed"] = cty.BoolVal(r.Changed)
		if r.Forecast {
			parts["changed"] = cty.UnknownVal(cty.Bool)
		}
		if status := cmp.Or(r.Status, event.NotRun); status == event.Skipped || severity[status] >= severity[event.NotRun] {
			parts["status"] = cty.StringVal(string(status))
			others[items[i].Key] = cty.ObjectVal(parts)
			continue
		}
		all.Status = worse(all.Status, r.Status)
		all.Changed = all.Changed || r.Changed
		all.Forecast = all.Forecast || r.Forecast
		ran[items[i].Key] = cty.ObjectVal(parts)
	}
	all.Items = cty.ObjectVal(ran)
	if len(others) > 0 {
		all.OtherItems = cty.ObjectVal(others)
	}
	return all
}
