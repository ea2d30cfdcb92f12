package schema

import (
	"reflect"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// spelling says how else a field's values may be written: as Proxmox VE writes them.
type spelling struct {
	also map[string]string
	// joined is a list that Proxmox VE has as one text, and props such a map. bare is the key that may be left out.
	joined, props bool
	bare          string
	// untyped says that the field's block has parameters of the API, which has numbers as texts too.
	untyped bool
}

// readSpelling reads the tags pve and also.
func (f *Field) readSpelling(tag reflect.StructTag) {
	words := strings.Split(tag.Get("pve"), ",")
	f.API = words[0]
	f.spelling = spelling{also: map[string]string{}, joined: len(f.OneOf) > 0 || f.API != "" && !slices.Contains(words, "array")}
	for _, word := range words[1:] {
		if name, bare, _ := strings.Cut(word, "="); name == "props" {
			f.spelling.props, f.spelling.bare = true, bare
		}
	}
	for pair := range strings.FieldsSeq(tag.Get("also")) {
		if theirs, ours, ok := strings.Cut(pair, "="); ok {
			f.spelling.also[theirs] = ours
		} else {
			f.spelling.joined = true
		}
	}
}

// respell gives a value for a Go type in our spelling. What it does not recognise stays as it is.
func (f *Field) respell(v cty.Value, t reflect.Type) cty.Value {
	if v.IsMarked() || !v.IsKnown() || v.IsNull() || v.Type() != cty.String && v.Type() != cty.Number {
		return v
	}
	asText, _ := convert.Convert(v, cty.String) // every number has a text
	text, k := asText.AsString(), kindOf(t)
	switch ours, other := f.spelling.also[text]; {
	case f.spelling.joined && t.Kind() == reflect.Slice && (k == kindList || strings.Contains(text, ",")):
		var items []cty.Value
		for _, item := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",; ", r) }) {
			items = append(items, typed(item, t.Elem()))
		}
		return cty.TupleVal(items)
	case k == kindMap && f.spelling.props:
		return f.spelling.properties(v, text, t.Elem())
	case other:
		return typed(ours, t)
	case k == kindBool && v.Type() == cty.Number && (text == "0" || text == "1"):
		return cty.BoolVal(text == "1")
	case k == kindInt && f.spelling.untyped:
		return typed(text, t)
	case k == kindString && f.spelling.joined && len(f.OneOf) == 0 && f.kind == kindList:
		return asText
	case k == kindString && !slices.Contains(f.OneOf, text):
		if known, ok := lists.Find(f.OneOf, func(word string) bool { return strings.EqualFold(word, text) }); ok {
			return cty.StringVal(known)
		}
	case k == kindString && len(f.OneOf) > 0:
		return asText
	}
	return v
}

// properties takes a property string apart: order=1,up=30.
func (s spelling) properties(whole cty.Value, text string, element reflect.Type) cty.Value {
	all := map[string]cty.Value{}
	for property := range strings.SplitSeq(text, ",") {
		key, value, named := strings.Cut(strings.TrimSpace(property), "=")
		if !named {
			key, value = s.bare, key
		}
		if _, twice := all[key]; twice || key == "" || value == "" {
			return whole
		}
		all[key] = typed(value, element)
	}
	return cty.ObjectVal(all)
}

// typed is a text as a number or boolean, where the Go type is one.
func typed(text string, t reflect.Type) cty.Value {
	v := cty.StringVal(text)
	if want, other := map[kind]cty.Type{kindInt: cty.Number, kindBool: cty.Bool}[kindOf(t)]; other {
		if converted, err := convert.Convert(v, want); err == nil {
			return converted
		}
	}
	return v
}
