package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// A task with for_each = ["a", "b"] has a result for each item, but later tasks see one result for each host. If "a" has
// changed something and "b" was skipped, that result counts as changed, with "a" in its Items and "b" in its OtherItems.

// joinResults combines the results of a task's items on one host. Outputs comes from the last item that has outputs.
func joinResults(items []*Item, results []HostResult) HostResult {
	if hasNoForEach := len(items) == 1 && items[0] == nil; hasNoForEach {
		return results[0]
	}
	joined := HostResult{Status: event.Skipped}
	successful := make(map[string]cty.Value, len(items))
	others := map[string]cty.Value{}
	for i, result := range results {
		if result.Outputs != cty.NilVal {
			joined.Outputs = result.Outputs
		}
		fields := outputsAndChanged(result)
		status := cmp.Or(result.Status, event.NotRun)
		isUnsuccessful := severity[status] >= severity[event.NotRun] // not run, cancelled, unreachable, refused or failed
		if status == event.Skipped || isUnsuccessful {
			fields["status"] = cty.StringVal(string(status))
			others[items[i].Key] = cty.ObjectVal(fields)
			continue
		}
		joined.Status = worse(joined.Status, result.Status)
		joined.Changed = joined.Changed || result.Changed
		joined.Forecast = joined.Forecast || result.Forecast
		successful[items[i].Key] = cty.ObjectVal(fields)
	}
	joined.Items = cty.ObjectVal(successful)
	if len(others) > 0 {
		joined.OtherItems = cty.ObjectVal(others)
	}
	return joined
}

// outputsAndChanged returns the fields that an expression can read from an item's result.
func outputsAndChanged(result HostResult) map[string]cty.Value {
	fields := attributes(result.Outputs)
	fields["changed"] = cty.BoolVal(result.Changed)
	if result.Forecast { // The item is only planned so far.
		fields["changed"] = cty.UnknownVal(cty.Bool)
	}
	return fields
}
