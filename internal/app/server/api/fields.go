package api

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// field is a struct field as encoding/json sees it. The tags doc, min and max describe it further.
type field struct {
	reflect.StructField
	name     string
	optional bool
}

// fieldsOf includes the fields of embedded structs, unless an outer one hides them.
func fieldsOf(t reflect.Type) []field {
	var fields, promoted []field
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		switch {
		case f.Anonymous && name == "" && inner.Kind() == reflect.Struct:
			for _, p := range fieldsOf(inner) {
				p.Index, p.optional = slices.Concat(f.Index, p.Index), p.optional || inner != f.Type
				promoted = append(promoted, p)
			}
		case f.IsExported() && name != "-":
			fields = append(fields, field{f, cmp.Or(name, f.Name), strings.Contains(options, "omit")})
		}
	}
	for _, p := range promoted {
		if !slices.ContainsFunc(fields, func(f field) bool { return f.name == p.name }) {
			fields = append(fields, p)
		}
	}
	return fields
}

func (f field) bound(tag string) (int64, bool) {
	n, err := strconv.ParseInt(f.Tag.Get(tag), 10, 64)
	return n, err == nil
}
