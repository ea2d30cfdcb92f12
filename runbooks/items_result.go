package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// engineTasks returns the shapes of the engine tasks that were built from one task block.
func (s *taskShape) engineTasks() []*taskShape {
	if s.parts != nil {
		return s.parts
	}
	return []*taskShape{s}
}

// joinedValue returns the value of task.NAME for a block that became one engine task per item (see items.go). If any
// item runs on the current host, the items of other hosts count as skipped there.
func (s *taskShape) joinedValue(m moment, how resultUsage, byHost bool) cty.Value {
	unordered := how
	unordered.onlyLoopsOverItems = false
	runsHere := slices.ContainsFunc(s.parts, func(part *taskShape) bool { return part.hasOwnResult(m) })
	sum := joinResults(valuesOf(s.parts, func(part *taskShape) cty.Value {
		v := part.value(m, unordered, byHost)
		if _, ran := m.Results[part.name]; !ran || !runsHere || part.hasOwnResult(m) {
			return v
		}
		attrs := v.AsValueMap()
		addStatus(attrs, engine.HostResult{Status: event.Skipped})
		for _, name := range part.outputs {
			delete(attrs, name)
		}
		// An item that ran on exactly one other host stays visible, except within the same rolling block, where its presence
		// would depend on the order of the hosts.
		sameBlock := part.block != nil && part.block == how.block
		if part.items && (sameBlock || len(m.Results[part.name].Hosts) > 1) {
			attrs["items"] = cty.EmptyObjectVal
		}
		return cty.ObjectVal(attrs)
	})).AsValueMap()
	if items, has := sum["items"]; has && s.parts[0].items {
		sum["items"] = how.inOrder(items)
	}
	return cty.ObjectVal(sum)
}

// joinResults makes one result of several, as the engine does for the items of one task.
func joinResults(results []cty.Value) cty.Value { return mergeObjects(results, joinAttribute) }

func joinAttribute(name string, values []cty.Value) cty.Value {
	last := values[len(values)-1]
	switch {
	case slices.ContainsFunc(values, func(v cty.Value) bool { return !v.IsKnown() }):
		return cty.DynamicVal
	case slices.Contains([]string{"changed", "failed", "any_changed", "any_failed"}, name):
		return cty.BoolVal(slices.ContainsFunc(values, cty.True.RawEquals))
	case name == "status":
		return slices.MinFunc(values, func(a, b cty.Value) int { return statusRank(a) - statusRank(b) })
	case name == "results":
		return mergeObjects(values, func(_ string, ofHost []cty.Value) cty.Value { return joinResults(ofHost) })
	case name == "items" && last.Type().IsObjectType() && !last.IsMarked():
		return mergeObjects(values, func(_ string, ofKey []cty.Value) cty.Value { return ofKey[0] })
	}
	for _, v := range values {
		if !v.IsNull() {
			last = v
		}
	}
	return last
}

// statusRank orders statuses for merging: failures are lowest, followed by changed, ok and skipped.
func statusRank(status cty.Value) int {
	return slices.Index([]event.Status{event.Changed, event.OK, event.Skipped}, event.Status(status.AsString()))
}

func mergeObjects(objects []cty.Value, merge func(name string, values []cty.Value) cty.Value) cty.Value {
	byName := map[string][]cty.Value{}
	for _, object := range objects {
		for name, v := range object.AsValueMap() {
			byName[name] = append(byName[name], v)
		}
	}
	merged := make(map[string]cty.Value, len(byName))
	for name, values := range byName {
		merged[name] = merge(name, values)
	}
	return cty.ObjectVal(merged)
}

// explainItemKey rewrites HCL's error about a missing key in task.NAME.items, and lists the available keys.
func explainItemKey(d *hcl.Diagnostic) {
	if (d.Summary != diag.InvalidIndex && d.Summary != diag.UnsupportedAttribute) || d.Subject == nil {
		return
	}
	expr := d.Expression
	if index, ok := expr.(*hclsyntax.IndexExpr); ok {
		expr = index.Collection
	}
	reference, ok := expr.(*hclsyntax.ScopeTraversalExpr)
	if !ok {
		return
	}
	t := slices.DeleteFunc(slices.Clone(reference.Traversal), func(s hcl.Traverser) bool {
		return s.SourceRange().Start.Byte >= d.Subject.Start.Byte
	})
	if name, _ := step(t, max(len(t)-1, 0)); name != "items" || t.RootName() != "task" {
		return
	}
	items, diags := t.TraverseAbs(d.EvalContext)
	if diags.HasErrors() || !items.Type().IsObjectType() || items.IsMarked() {
		return
	}
	keys := slices.Sorted(maps.Keys(items.Type().AttributeTypes()))
	has := "No item has run."
	if len(keys) > 0 {
		has = listKeys(keys)
	}
	d.Summary, d.Detail = diag.Unknown("item"),
		fmt.Sprintf("%s has no such key. %s For a list, the key is the item's "+
			"index. With for_each = toset(…), the key is the item's value.", written(t), has)
}
