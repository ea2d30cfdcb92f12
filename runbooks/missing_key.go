package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// mostKeys is how many keys a message lists.
const mostKeys = 12

// explainMissingKey says which keys there are if HCL has missed one in an object or map, such as the row of a CSV file.
func explainMissingKey(d *hcl.Diagnostic) {
	missed := []string{diag.InvalidIndex, diag.UnsupportedAttribute, diag.MissingMapElement}
	if !slices.Contains(missed, d.Summary) || d.Subject == nil || d.EvalContext == nil {
		return
	}
	collection, key := failedLookup(d)
	if collection.IsMarked() || !collection.IsKnown() || collection.IsNull() {
		return
	}
	hasKeys := collection.Type().IsObjectType() || collection.Type().IsMapType()
	if !hasKeys || collection.LengthInt() == 0 {
		return
	}
	keys := slices.Sorted(maps.Keys(collection.AsValueMap()))
	d.Detail += " " + listKeys(keys)
	if key != "" {
		d.Detail += diag.DidYouMean(key, keys)
	}
}

func listKeys(keys []string) string {
	text := "Available keys: " + enumerate(valuesOf(keys[:min(len(keys), mostKeys)], strconv.Quote)) + "."
	if len(keys) > mostKeys {
		text += fmt.Sprintf(" There are %d more.", len(keys)-mostKeys)
	}
	return text
}

// failedLookup evaluates the expression of a diagnostic up to the step that failed, and gives that step's key if it is
// written out. The value is unknown where it cannot be had, or is a variable's, which is never printed.
func failedLookup(d *hcl.Diagnostic) (collection cty.Value, key string) {
	var source hcl.Expression
	var steps hcl.Traversal
	switch e := d.Expression.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		source = &hclsyntax.ScopeTraversalExpr{Traversal: e.Traversal[:1]}
		steps = e.Traversal[1:]
	case *hclsyntax.RelativeTraversalExpr:
		source = e.Source
		steps = e.Traversal
	case *hclsyntax.IndexExpr:
		source = e.Collection
	default:
		return cty.DynamicVal, ""
	}
	if reference, ok := source.(*hclsyntax.ScopeTraversalExpr); ok && reference.Traversal.RootName() == "var" {
		return cty.DynamicVal, ""
	}
	collection, diags := source.Value(d.EvalContext)
	if diags.HasErrors() {
		return cty.DynamicVal, ""
	}
	for i, s := range steps {
		next, diags := s.TraversalStep(collection)
		if diags.HasErrors() {
			key, _ = step(steps, i)
			break
		}
		collection = next
	}
	return collection, key
}
