package runbooks

import (
	"encoding/json"

	"github.com/pxrun/pxrun/internal/input"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

var (
	jsonDecodeFunc = decodeFunc(input.JSON)
	yamlDecodeFunc = decodeFunc(input.YAML)
	csvDecodeFunc  = stringFunc(cty.DynamicPseudoType, []string{"str"}, func(a []string) (cty.Value, error) { return decodeCSV(a[0]) })
)

func decodeFunc(decode func([]byte) (any, error)) function.Function {
	return stringFunc(cty.DynamicPseudoType, []string{"str"}, func(a []string) (cty.Value, error) {
		data, err := decode([]byte(a[0]))
		if err != nil {
			return cty.NilVal, err
		}
		return dataValue(data)
	})
}

// dataValue converts the result of input.JSON or input.YAML.
func dataValue(data any) (_ cty.Value, err error) {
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
			if items[i], err = dataValue(item); err != nil {
				return cty.NilVal, err
			}
		}
		return cty.TupleVal(items), nil
	case map[string]any:
		attrs := make(map[string]cty.Value, len(data))
		for name, item := range data {
			if attrs[name], err = dataValue(item); err != nil {
				return cty.NilVal, err
			}
		}
		return cty.ObjectVal(attrs), nil
	}
	return cty.NullVal(cty.DynamicPseudoType), nil
}

func decodeCSV(text string) (cty.Value, error) {
	columns, rows, err := input.CSV([]byte(text))
	if err != nil {
		return cty.NilVal, err
	}
	object := func(row []string) cty.Value {
		attrs := make(map[string]cty.Value, len(row))
		for i, cell := range row {
			attrs[columns[i]] = cty.StringVal(cell)
		}
		return cty.ObjectVal(attrs)
	}
	if len(rows) == 0 {
		return cty.ListValEmpty(object(columns).Type()), nil
	}
	return cty.ListVal(valuesOf(rows, object)), nil
}
