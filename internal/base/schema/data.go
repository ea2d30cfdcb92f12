package schema

import (
	"encoding/json"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// jsonDecodeFunc is the jsondecode of templates. It reads JSON as sites and scripts do.
var jsonDecodeFunc = function.New(&function.Spec{
	Params: []function.Parameter{{Name: "str", Type: cty.String}},
	Type:   function.StaticReturnType(cty.DynamicPseudoType),
	Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
		data, err := input.JSON([]byte(args[0].AsString()))
		if err != nil {
			return cty.NilVal, err
		}
		return DataValue(data)
	},
})

// DataValue converts the result of input.JSON or input.YAML.
func DataValue(data any) (_ cty.Value, err error) {
	switch data := data.(type) {
	case bool:
		return cty.BoolVal(data), nil
	case string:
		return cty.StringVal(data), nil
	case json.Number:
		return cty.ParseNumberVal(string(data))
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
