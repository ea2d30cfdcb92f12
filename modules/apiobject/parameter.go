package apiobject

import (
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/zclconf/go-cty/cty"
)

// parameter is a value of the API. An object is a property string, and a list an array.
type parameter struct {
	values []string
	array  bool
}

// CtyTypeName is the type in the docs.
func (*parameter) CtyTypeName() string { return "string, number, bool, object or list" }

// FromCty is what internal/base/schema calls.
func (p *parameter) FromCty(v cty.Value) error {
	elements := []cty.Value{v}
	if t := v.Type(); !v.IsNull() && (t.IsTupleType() || t.IsListType() || t.IsSetType()) {
		p.array, elements = true, v.AsValueSlice()
	}
	for _, element := range elements {
		text, err := textOf(element)
		if err != nil {
			return err
		}
		p.values = append(p.values, text)
	}
	return nil
}

func textOf(v cty.Value) (string, error) {
	var s config.Scalar
	if v.IsNull() || !v.Type().IsObjectType() && !v.Type().IsMapType() {
		err := s.FromCty(v)
		return string(s), err
	}
	properties := map[string]string{}
	for key, value := range v.AsValueMap() {
		if err := s.FromCty(value); err != nil {
			return "", err
		}
		properties[key] = string(s)
	}
	return config.FormatProperties(properties), nil
}
