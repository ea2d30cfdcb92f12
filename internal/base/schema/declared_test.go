package schema_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func list(items ...string) cty.Value {
	values := make([]cty.Value, len(items))
	for i, text := range items {
		values[i] = cty.StringVal(text)
	}
	return cty.TupleVal(values)
}

func TestDeclaredAttributesAreReadLikeThoseOfAStruct(t *testing.T) {
	b, wrong := schema.Declared([]schema.Attribute{
		{Name: "text", Type: "string", Doc: `It says "so".`},
		{Name: "state", Type: "string", Doc: "The state.", Default: cty.StringVal("on"), OneOf: []string{"on", "off"}},
		{Name: "count", Type: "integer", Doc: "How many.", Default: cty.NumberIntVal(2), Min: "1", Max: "9"},
		{Name: "ratio", Type: "number", Doc: "A ratio.", Optional: true},
		{Name: "loud", Type: "boolean", Doc: "Loud.", Default: cty.False},
		{Name: "limit", Type: "duration", Doc: "How long.", Default: cty.StringVal("90s")},
		{Name: "motd", Type: "path", Doc: "A file.", Default: cty.StringVal("/etc//motd")},
		{Name: "token", Type: "secret", Doc: "A token.", Optional: true},
		{Name: "words", Type: "list", Doc: "Words.", Default: list("a ${b}", "c")},
		{Name: "ports", Type: "map", Of: "integer", Doc: "Ports.", Default: cty.ObjectVal(map[string]cty.Value{"web": cty.NumberIntVal(80), "db": cty.NumberIntVal(5432)})},
	})
	require.Empty(t, wrong)
	read := func(v map[string]cty.Value) (cty.Value, []*schema.Error) {
		into := b.New()
		problems := b.Decode(cty.ObjectVal(v), into)
		return b.Encode(into), problems
	}
	got, problems := read(map[string]cty.Value{"text": cty.StringVal("hello"), "token": cty.StringVal("hunter2!").Mark(secret.Mark)})
	require.Empty(t, problems)
	require.True(t, secret.Is(got.GetAttr("token")))
	for name, want := range map[string]cty.Value{
		"text": cty.StringVal("hello"), "state": cty.StringVal("on"), "count": cty.NumberIntVal(2), "loud": cty.False, "limit": cty.StringVal("1m30s"),
		"motd": cty.StringVal("/etc/motd"), "words": list("a ${b}", "c"), "ports": cty.ObjectVal(map[string]cty.Value{"web": cty.NumberIntVal(80), "db": cty.NumberIntVal(5432)}),
	} {
		require.True(t, got.GetAttr(name).RawEquals(want), "%s is %#v", name, got.GetAttr(name))
	}
	require.True(t, got.GetAttr("ratio").IsNull())

	_, problems = read(map[string]cty.Value{"txt": cty.StringVal("hello"), "state": cty.StringVal("of"), "count": cty.NumberIntVal(10)})
	texts := []string{}
	for _, p := range problems {
		texts = append(texts, p.Error())
	}
	require.Equal(t, []string{
		`Unsupported argument: "txt" is not an argument here. Did you mean "text"?`,
		`Invalid value: state: "of" is not one of on, off. Did you mean "off"?`,
		"Value out of bounds: count must be between 1 and 9, but is 10.",
	}, texts)
	require.Contains(t, b.Markdown(), "| `ports` | map of whole number | default `{ db = 5432, web = 80 }` | Ports. |")
}

func TestWrongDeclarationsOfDataAreErrors(t *testing.T) {
	for want, a := range map[string]schema.Attribute{
		`unknown type "strin"; available: string, number, integer, boolean, duration, path, secret, list, map. Did you mean "string"?`: {Type: "strin"},
		`unknown type "list"`:                                     {Type: "list", Of: "list"},
		"applies only to the types \"list\" and \"map\"":          {Type: "string", Of: "string"},
		"oneof applies only to strings":                           {Type: "integer", OneOf: []string{"1"}},
		`the values of "oneof" must not contain spaces`:           {Type: "string", OneOf: []string{"a b"}},
		"a secret cannot have a default":                          {Type: "secret", Default: cty.StringVal("x")},
		"the default must be a string, in quotes":                 {Type: "duration", Default: cty.NumberIntVal(5)},
		"default: Invalid value":                                  {Type: "duration", Default: cty.StringVal("5 apples")},
		"default: Wrong type":                                     {Type: "integer", Default: cty.StringVal("5")},
		"a path on the host must start with a slash":              {Type: "path", Default: cty.StringVal("etc")},
		"the default is not a valid HCL value":                    {Type: "list", Default: cty.TupleVal([]cty.Value{cty.UnknownVal(cty.String)})},
		`bound "x"`:                                               {Type: "integer", Min: "x"},
		"min and max do not apply to a bool":                      {Type: "boolean", Min: "1"},
		`default: Invalid value: The value: "c" is not one of a.`: {Type: "string", Default: cty.StringVal("c"), OneOf: []string{"a"}},
	} {
		a.Name, a.Doc = "x", "It is something."
		_, wrong := schema.Declared([]schema.Attribute{a, {Name: "y", Type: "string", Doc: "Right."}})
		require.Len(t, wrong, 1, want)
		require.Contains(t, wrong[0].Error(), want)
		require.Equal(t, "x", schema.FormatPath(wrong[0].Path))
	}
	_, wrong := schema.Declared([]schema.Attribute{
		{Name: "a b", Type: "string", Doc: "x"}, {Name: "x", Type: "string"}, {Name: "y", Type: "string", Doc: "x"}, {Name: "y", Type: "string", Doc: "x"},
	})
	require.Len(t, wrong, 3, "all at once")
}
