package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// These helpers fit a value that the user has given to the declared type of a variable or a runbook argument.

// plainList parses the short form of a list on the command line: --var nodes=a,b means ["a", "b"]. It returns false if the
// text looks like HCL, or if t is not a list, set or tuple of strings, numbers or booleans.
func plainList(text string, t cty.Type) (cty.Value, bool) {
	looksLikeHCL := strings.ContainsAny(text, `[]{}()"'`) || strings.TrimSpace(text) == "null"
	items := input.List(text)
	if looksLikeHCL || len(items) == 0 {
		return cty.NilVal, false
	}
	element, isSequence := sequenceElementType(t)
	if !isSequence || !element.IsPrimitiveType() {
		return cty.NilVal, false
	}
	return cty.TupleVal(valuesOf(items, func(item string) cty.Value { return convertOrKeepText(item, element) })), true
}

// sequenceElementType returns the type of the elements of a list, set or tuple. In a tuple, the first element decides.
func sequenceElementType(t cty.Type) (element cty.Type, isSequence bool) {
	switch {
	case t.IsListType(), t.IsSetType():
		return t.ElementType(), true
	case t.IsTupleType() && t.Length() > 0:
		return t.TupleElementType(0), true
	case t.IsTupleType(): // This is the type of `default = []`.
		return cty.String, true
	}
	return cty.NilType, false
}

func convertOrKeepText(text string, want cty.Type) cty.Value {
	if v, err := convert.Convert(cty.StringVal(text), want); err == nil {
		return v
	}
	return cty.StringVal(text)
}

// rejectUnknownAttributes returns an error if v has an attribute, at any depth, that the wanted type lacks. cty's
// conversion would silently drop the attribute, and so hide a typo.
func rejectUnknownAttributes(v cty.Value, want cty.Type) error {
	v, _ = v.Unmark()
	if v.IsNull() || !v.IsKnown() || !v.CanIterateElements() {
		return nil
	}
	for i, it := 0, v.ElementIterator(); it.Next(); i++ {
		key, item := it.Element()
		inner := cty.DynamicPseudoType
		switch {
		case want.IsCollectionType():
			inner = want.ElementType()
		case want.IsTupleType() && i < want.Length():
			inner = want.TupleElementType(i)
		case want.IsObjectType() && (v.Type().IsObjectType() || v.Type().IsMapType()):
			name := key.AsString()
			if !want.HasAttribute(name) {
				return fmt.Errorf("unknown attribute %q; the attributes are %s", name, enumerate(slices.Sorted(maps.Keys(want.AttributeTypes()))))
			}
			inner = want.AttributeType(name)
		}
		if err := rejectUnknownAttributes(item, inner); err != nil {
			return err
		}
	}
	return nil
}

// refersToObject reports whether an expression may pass on an existing object, such as a host. Extra attributes are then not
// typos: the runbook merely wants only some of them.
func refersToObject(expr hcl.Expression) bool { return len(expr.Variables()) > 0 }
