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

// When a lookup such as row["nmae"] fails, HCL does not say which keys exist. Its diagnostic does carry the expression
// and the variables, so this file evaluates the collection again and lists the keys. explainMissingKey extends the message
// for any object or map. explainItemKey replaces it for task.NAME.items, whose keys need an explanation.
// A marked value is a secret, and its keys are never listed.

// maxListedKeys is how many keys a message lists.
const maxListedKeys = 12

// explainMissingKey adds the available keys to HCL's error about a missing key in an object or map, such as a CSV row.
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
	text := "Available keys: " + enumerate(valuesOf(keys[:min(len(keys), maxListedKeys)], strconv.Quote)) + "."
	if len(keys) > maxListedKeys {
		text += fmt.Sprintf(" There are %d more.", len(keys)-maxListedKeys)
	}
	return text
}

// failedLookup returns the collection in which a diagnostic's lookup failed, and the key if it is a literal. The
// collection is unknown if it cannot be evaluated, or comes from var.NAME, whose values are never printed.
func failedLookup(d *hcl.Diagnostic) (collection cty.Value, key string) {
	var source hcl.Expression
	var steps hcl.Traversal
	switch e := d.Expression.(type) {
	case *hclsyntax.ScopeTraversalExpr: // local.row.name
		source = &hclsyntax.ScopeTraversalExpr{Traversal: e.Traversal[:1]}
		steps = e.Traversal[1:]
	case *hclsyntax.RelativeTraversalExpr: // f(x).name
		source = e.Source
		steps = e.Traversal
	case *hclsyntax.IndexExpr: // local.row[computed]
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
	for i, s := range steps { // descend until a step fails
		next, diags := s.TraversalStep(collection)
		if diags.HasErrors() {
			key, _ = step(steps, i)
			break
		}
		collection = next
	}
	return collection, key
}

// explainItemKey rewrites HCL's error about a missing key in task.NAME.items, and lists the available keys.
func explainItemKey(d *hcl.Diagnostic) {
	if (d.Summary != diag.InvalidIndex && d.Summary != diag.UnsupportedAttribute) || d.Subject == nil {
		return
	}
	t := referenceBeforeFailedKey(d)
	if len(t) == 0 {
		return
	}
	if last, _ := step(t, len(t)-1); last != "items" || t.RootName() != "task" {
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

// referenceBeforeFailedKey returns task.a.items for an error about "x" in task.a.items["x"].stdout. It returns nil if the
// expression is not a reference.
func referenceBeforeFailedKey(d *hcl.Diagnostic) hcl.Traversal {
	expr := d.Expression
	if index, ok := expr.(*hclsyntax.IndexExpr); ok {
		expr = index.Collection
	}
	reference, ok := expr.(*hclsyntax.ScopeTraversalExpr)
	if !ok {
		return nil
	}
	failedAt := d.Subject.Start.Byte
	return slices.DeleteFunc(slices.Clone(reference.Traversal), func(s hcl.Traverser) bool { return s.SourceRange().Start.Byte >= failedAt })
}
