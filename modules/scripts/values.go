package scripts

import (
	"fmt"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
)

// value makes a script's value of an expression's. What is secret stays so; what is not known yet is nil.
func value(v cty.Value) lua.Value {
	hidden := secret.Is(v)
	v, _ = v.Unmark()
	t := v.Type()
	switch {
	case !v.IsKnown() || v.IsNull():
		return nil
	case t == cty.String && hidden:
		return secret.New(v.AsString())
	case t == cty.String:
		return v.AsString()
	case t == cty.Bool:
		return v.True()
	case t == cty.Number:
		n, _ := v.AsBigFloat().Float64()
		return n
	case t.IsObjectType() || t.IsMapType():
		return named(v)
	case t.IsTupleType() || t.IsListType() || t.IsSetType():
		list := []lua.Value{}
		for _, item := range v.Elements() {
			list = append(list, value(item))
		}
		return list
	}
	return nil
}

func named(v cty.Value) map[string]lua.Value {
	made := map[string]lua.Value{}
	v, _ = v.Unmark()
	if !v.IsKnown() || v.IsNull() {
		return made
	}
	for name, item := range v.Elements() {
		plain, _ := name.Unmark()
		made[plain.AsString()] = value(item)
	}
	return made
}

// Values are the attributes of an object, such as the outputs of a module, for a script.
func Values(object cty.Value) map[string]lua.Value {
	if object == cty.NilVal {
		return map[string]lua.Value{}
	}
	return named(object)
}

// Arguments makes the value of an argument of a module from that of a script. A host stands for its name. The wanted type tells an
// empty list from an empty map, and a single block from a list of them: Lua has one kind of table.
func Arguments(v lua.Value, wanted cty.Type) (cty.Value, error) {
	switch v := v.(type) {
	case nil:
		return cty.NullVal(cty.DynamicPseudoType), nil
	case string:
		return cty.StringVal(v), nil
	case bool:
		return cty.BoolVal(v), nil
	case float64:
		if v != v || v-v != 0 {
			return cty.NilVal, fmt.Errorf("%v is not a finite number", v)
		}
		return cty.NumberFloatVal(v), nil
	case secret.String:
		return cty.StringVal(v.Reveal()).Mark(secret.Mark), nil
	case []lua.Value:
		items := make([]cty.Value, len(v))
		for i, item := range v {
			made, err := Arguments(item, elementOf(wanted))
			if err != nil {
				return cty.NilVal, fmt.Errorf("[%d]: %w", i+1, err)
			}
			items[i] = made
		}
		return cty.TupleVal(items), nil
	case map[string]lua.Value:
		if wanted.IsListType() {
			if len(v) == 0 {
				return cty.EmptyTupleVal, nil
			}
			if wanted.ElementType().IsObjectType() {
				return Arguments([]lua.Value{v}, wanted)
			}
		}
		return objectOf(v, wanted)
	}
	if host, ok := lua.HostOf(v); ok {
		return cty.StringVal(host.Name()), nil
	}
	return cty.NilVal, fmt.Errorf("expected a string, a number, a boolean, a host, a secret or a table of such values")
}

func objectOf(v map[string]lua.Value, wanted cty.Type) (cty.Value, error) {
	attributes := make(map[string]cty.Value, len(v))
	for name, item := range v {
		t := elementOf(wanted)
		if wanted.IsObjectType() && wanted.HasAttribute(name) {
			t = wanted.AttributeType(name)
		}
		made, err := Arguments(item, t)
		if err != nil {
			return cty.NilVal, fmt.Errorf("%s: %w", name, err)
		}
		attributes[name] = made
	}
	return cty.ObjectVal(attributes), nil
}

func elementOf(t cty.Type) cty.Type {
	if t.IsListType() || t.IsMapType() {
		return t.ElementType()
	}
	return cty.DynamicPseudoType
}
