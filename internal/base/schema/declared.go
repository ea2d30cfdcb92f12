package schema

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// Attribute declares an attribute as data, for modules that are not written in Go. It says what a field and its tags say.
type Attribute struct {
	Name, Doc string
	// Type is one of AttributeTypes. Of is that of the elements of a list or map: string if it is empty.
	Type, Of string
	// Optional attributes may be left out. Without a Default they are null then.
	Optional bool
	Default  cty.Value
	OneOf    []string
	Min, Max string
	Example  string
}

// attributeTypes are the types of single values.
var attributeTypes = []struct {
	name string
	t    reflect.Type
}{
	{"string", reflect.TypeFor[string]()}, {"number", reflect.TypeFor[float64]()}, {"integer", reflect.TypeFor[int64]()}, {"boolean", reflect.TypeFor[bool]()},
	{"duration", typeDuration}, {"path", reflect.TypeFor[hostPath]()}, {"secret", typeSecret},
}

// hostPath is where something lies on a host.
type hostPath string

// FromCty reads it.
func (p *hostPath) FromCty(v cty.Value) error {
	if v.Type() != cty.String || !path.IsAbs(v.AsString()) {
		return errors.New(`a path on the host must start with a slash, as in "/etc/motd"`)
	}
	*p = hostPath(path.Clean(v.AsString()))
	return nil
}

// CtyTypeName names the type for people.
func (hostPath) CtyTypeName() string { return "path on the host" }

// AttributeTypes are the types that an Attribute can have.
func AttributeTypes() []string {
	var names []string
	for _, known := range attributeTypes {
		names = append(names, known.name)
	}
	return append(names, "list", "map")
}

// Declared is For with a struct that is made of data. Its errors have the names of the attributes as their paths.
func Declared(attributes []Attribute) (*Body, []*Error) {
	var wrong []*Error
	fields := make([]reflect.StructField, len(attributes))
	for i, a := range attributes {
		why := "duplicate name"
		if !slices.ContainsFunc(attributes[:i], func(b Attribute) bool { return b.Name == a.Name }) {
			fields[i], why = a.field(i)
		}
		if why != "" {
			wrong = append(wrong, &Error{Path: cty.GetAttrPath(a.Name), Summary: "Invalid declaration", Detail: sentence(a.Name + ": " + why)})
		}
	}
	if wrong != nil {
		return nil, wrong
	}
	return bodyOf(reflect.StructOf(fields), nil), nil
}

// field makes the field of a struct, or says what is wrong with the declaration.
func (a Attribute) field(i int) (field reflect.StructField, wrong string) {
	t, wrong := a.goType()
	switch {
	case wrong != "":
	case !hclsyntax.ValidIdentifier(a.Name):
		wrong = "the name must start with a letter and contain only letters, digits, _ and -"
	case a.Doc == "":
		wrong = "the field \"doc\" is missing: add a description of one sentence"
	case slices.ContainsFunc(a.OneOf, func(word string) bool { return word == "" || strings.ContainsAny(word, " \t\r\n") }):
		wrong = "the values of \"oneof\" must not contain spaces"
	case len(a.OneOf) > 0 && leafOf(t) != reflect.TypeFor[string]():
		wrong = "oneof applies only to strings"
	case a.Default != cty.NilVal && leafOf(t) == typeSecret:
		wrong = "a secret cannot have a default, because anyone with the file could read it"
	}
	if wrong != "" {
		return field, wrong
	}
	tags := []string{"hcl", a.Name, "doc", a.Doc, "oneof", strings.Join(a.OneOf, " "), "min", a.Min, "max", a.Max, "example", a.Example}
	if a.Optional || a.Default != cty.NilVal {
		tags[1] += ",optional"
	}
	field = reflect.StructField{Name: "Arg" + strconv.Itoa(i), Type: t}
	if a.Default != cty.NilVal {
		text, wrong := a.defaultTag(t)
		if wrong != "" {
			return field, wrong
		}
		tags = append(tags, "default", text)
	}
	for i := 0; i < len(tags); i += 2 {
		field.Tag += reflect.StructTag(tags[i] + ":" + strconv.Quote(tags[i+1]) + " ")
	}
	return field, judged(field)
}

// goType is the type of the struct's field.
func (a Attribute) goType() (t reflect.Type, wrong string) {
	single := a.Type
	composed := a.Type == "list" || a.Type == "map"
	switch {
	case composed && a.Of == "":
		single = "string"
	case composed:
		single = a.Of
	case a.Of != "":
		return nil, "the field \"of\" applies only to the types \"list\" and \"map\""
	}
	for _, known := range attributeTypes {
		if known.name == single {
			t = known.t
		}
	}
	if t == nil {
		known := AttributeTypes()
		if composed {
			known = known[:len(attributeTypes)]
		}
		return nil, fmt.Sprintf("unknown type %q; available: %s.%s", single, strings.Join(known, ", "), diag.DidYouMean(single, known))
	}
	switch a.Type {
	case "list":
		t = reflect.SliceOf(t)
	case "map":
		t = reflect.MapOf(reflect.TypeFor[string](), t)
	}
	if a.Optional && a.Default == cty.NilVal {
		t = reflect.PointerTo(t)
	}
	return t, ""
}

// defaultTag writes a default as a tag has it.
func (a Attribute) defaultTag(t reflect.Type) (text, wrong string) {
	written := func(v cty.Value) string { return string(hclwrite.TokensForValue(v).Bytes()) }
	writable := true
	_ = cty.Walk(a.Default, func(_ cty.Path, v cty.Value) (bool, error) {
		writable = writable && !v.IsMarked() && v.IsKnown() && !v.Type().IsCapsuleType()
		return writable, nil
	})
	switch {
	case !writable:
		return "", "the default is not a valid HCL value"
	case (&Field{typ: t}).writtenAsText():
		if a.Default.Type() != cty.String || a.Default.IsNull() {
			return "", "the default must be a string, in quotes"
		}
		return a.Default.AsString(), ""
	case a.Default.Type().IsObjectType() && !a.Default.IsNull():
		var pairs []string // on one line, since it is shown
		for key, v := range a.Default.Elements() {
			name := key.AsString()
			if !hclsyntax.ValidIdentifier(name) {
				name = written(key)
			}
			pairs = append(pairs, name+" = "+written(v))
		}
		return "{ " + strings.Join(pairs, ", ") + " }", ""
	}
	return written(a.Default), ""
}

// judged is what newField has against a field.
func judged(field reflect.StructField) (wrong string) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case *misdeclared:
			wrong = p.why
		default:
			panic(p)
		}
	}()
	newField(reflect.TypeFor[struct{}](), field, []int{0}, nil)
	return ""
}
