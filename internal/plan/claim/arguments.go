package claim

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A claim is a value that a task wants a field of an object to have. This file derives claims from a module's argument
// struct, by the names in its hcl tags. For example, tags = ["b", "a"] claims "a,b" for the field "tags", and
// options = { x = 1 } claims "1" for the field "options.x".

// Arguments claims those of the named arguments that are given, as fields of the same names. A list counts as a set,
// and each key of a map as a field.
func (o Object) Arguments(args any, names ...string) {
	all := reflect.ValueOf(args)
	for _, f := range reflect.VisibleFields(all.Type()) {
		name, _, _ := strings.Cut(f.Tag.Get("hcl"), ",")
		if v := all.FieldByIndex(f.Index); slices.Contains(names, name) && !v.IsZero() {
			o.claimArgument(name, reflect.Indirect(v))
		}
	}
}

func (o Object) claimArgument(field string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Map:
		for key, value := range v.Seq2() {
			o.claimArgument(field+"."+key.String(), value)
		}
	case reflect.Slice:
		var elements []string
		for _, element := range v.Seq2() {
			elements = append(elements, fmt.Sprint(element))
		}
		o.Set(field, strings.Join(lists.SortedSet(elements), ","))
	default:
		o.Set(field, fmt.Sprint(v))
	}
}
