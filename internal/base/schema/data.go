package schema

import (
	"encoding/json"

	"github.com/zclconf/go-cty/cty"
)

// DataValue converts the result of input.JSON or input.YAML.
func DataValue(data any) (_ cty.Value, err error) {
	switch data := data.(type) {
	case bool:
		return cty.BoolVal(data), nil
	case string:
		return cty.StringVal(data), nil
	case json.Number:
		number, err := cty.ParseNumberVal(string(data))
		if err != nil {
			return cty.NilVal, err
		}
		return WrittenAs(number, string(data)), nil
	case []any:
		items := make([]cty.Value, len(data))
		for i, item := range data {
			if items[i], err = DataValue(item); err != nil {
				return cty.NilVal, err
			}
		}
		return cty.TupleVal(items), nil
	case map[string]any:
		attrs := make(map[string]cty.Value, len(data))
		for name, item := range data {
			if attrs[name], err = DataValue(item); err != nil {
				return cty.NilVal, err
			}
		}
		return cty.ObjectVal(attrs), nil
	}
	return cty.NullVal(cty.DynamicPseudoType), nil
}
