package config

import (
	"errors"
	"strings"

	"github.com/zclconf/go-cty/cty"
)

// Repeated is the value of a key that may stand on several lines: a Scalar, or a list of them. A single value is kept as
// it is. A list begins with a line end, and has one after each element.
type Repeated string

// CtyTypeName is what the type is called in documentation and messages.
func (*Repeated) CtyTypeName() string { return "string or list of strings" }

// FromCty is what internal/base/schema calls for fields of this type.
func (r *Repeated) FromCty(v cty.Value) error {
	list, elements := v.CanIterateElements() && !v.Type().IsObjectType() && !v.Type().IsMapType(), []cty.Value{v}
	if list {
		elements = v.AsValueSlice()
	}
	values := make([]string, len(elements))
	for i, element := range elements {
		var s Scalar
		if err := s.FromCty(element); err != nil {
			return err
		}
		if values[i] = strings.TrimSpace(string(s)); strings.ContainsAny(values[i], "\r\n\x00") {
			return errors.New("a value must be one line. To set several lines, write a list with one string for each line")
		}
	}
	if *r = Repeat(values...); !list {
		*r = Repeated(values[0])
	}
	return nil
}

// Repeat is the list of some values.
func Repeat(values ...string) Repeated {
	return Repeated(strings.Join(append(append([]string{""}, values...), ""), "\n"))
}

// IsList reports whether it was written as a list.
func (r Repeated) IsList() bool { return strings.HasPrefix(string(r), "\n") }

// Values are the elements of a list, or the single value.
func (r Repeated) Values() []string {
	values := strings.Split(string(r), "\n")
	if r.IsList() {
		return values[1 : len(values)-1]
	}
	return values
}
