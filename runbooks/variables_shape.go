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

// plainList parses the short form of a list on the command line, such as --var nodes=a,b. It returns false if the text
// looks like HCL, or if t is not a list, set or tuple of strings, numbers or booleans.
func plainList(text string, t cty.Type) (cty.Value, bool) {
	element := cty.String
	switch {
	case strings.ContainsAny(text, `[]{}()"'`), strings.TrimSpace(text) == "null", len(input.List(text)) == 0:
		return cty.NilVal, false
	case t.IsListType(), t.IsSetType():
		element = t.ElementType()
	case !t.IsTupleType():
		return cty.NilVal, false
	case t.Length() > 0:
		element = t.TupleElementType(0)
	}
	return cty.TupleVal(valuesOf(input.List(text), func(item string) cty.Value {
		if v, err := convert.Convert(cty.StringVal(item), element); err == nil {
			return v
		}
		return cty.StringVal(item)
	})), element.IsPrimitiveType()
}

// refersToObject reports whether an expression may pass on an existing object, such as a host, of which a runbook wants only some attributes.
func refersToObject(expr hcl.Expression) bool { return len(expr.Variables()) > 0 }
