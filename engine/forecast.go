package engine

import (
	"reflect"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/zclconf/go-cty/cty"
)

// A task may use an output of an earlier task, such as task.web.id, whose changes are only planned so far. It can still be
// planned if that output follows from the earlier task's arguments. A module that has such outputs is a module.Foreseer.

// forecast predicts the result of task n before its changes are made. It returns nil if the module cannot predict any output.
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
