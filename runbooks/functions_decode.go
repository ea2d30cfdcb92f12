package runbooks

import (
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

var (
	jsonDecodeFunc = decodeFunc(input.JSON)
	yamlDecodeFunc = decodeFunc(input.YAML)
	csvDecodeFunc  = stringFunc(cty.DynamicPseudoType, []string{"str"}, func(a []string) (cty.Value, error) { return decodeCSV(a[0]) })
)

// timeAddFunc is timeadd, with the duration syntax that the rest of pxrun accepts.
var timeAddFunc = stringFunc(cty.String, []string{"timestamp", "duration"}, func(a []string) (cty.Value, error) {
	d, err := input.Duration(a[1])
	if err != nil {
		return cty.NilVal, err
	}
	return stdlib.TimeAdd(cty.StringVal(a[0]), cty.StringVal(d.String()))
})

func decodeFunc(decode func([]byte) (any, error)) function.Function {
	return stringFunc(cty.DynamicPseudoType, []string{"str"}, func(a []string) (cty.Value, error) {
		data, err := decode([]byte(a[0]))
		if err != nil {
			return cty.NilVal, err
		}
		return schema.DataValue(data)
	})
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
