package ansible

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
)

// appendBlock adds a block after an empty line. format removes that line at the top of a body.
func appendBlock(parent *hclwrite.Body, kind string, labels ...string) *hclwrite.Body {
	parent.AppendNewline()
	return parent.AppendNewBlock(kind, labels).Body()
}

func format(head string, f *hclwrite.File) []byte {
	return []byte(head + strings.ReplaceAll(string(f.Bytes()), "{\n\n", "{\n"))
}

func referenceTo(root, name string) hclwrite.Tokens {
	return hclwrite.TokensForTraversal(hcl.Traversal{hcl.TraverseRoot{Name: root}, hcl.TraverseAttr{Name: name}})
}

func quoted(texts ...string) []hclwrite.Tokens {
	return lists.Map(texts, func(text string) hclwrite.Tokens { return tokensOf(text) })
}

func writeVars(b *hclwrite.Body, vars variables) {
	if len(vars) > 0 {
		b.SetAttributeRaw("vars", tokensOf(vars))
	}
}

func tokensOf(value any) hclwrite.Tokens {
	switch v := value.(type) {
	case string:
		return hclwrite.TokensForValue(cty.StringVal(v))
	case bool:
		return hclwrite.TokensForValue(cty.BoolVal(v))
	case json.Number:
		if n, err := cty.ParseNumberVal(v.String()); err == nil && !n.AsBigFloat().IsInf() {
			return hclwrite.TokensForValue(n)
		}
		return tokensOf(v.String())
	case []any:
		return hclwrite.TokensForTuple(lists.Map(v, tokensOf))
	case variables:
		var attributes []hclwrite.ObjectAttrTokens
		for _, key := range slices.Sorted(maps.Keys(v)) {
			name := tokensOf(key)
			if hclsyntax.ValidIdentifier(key) && key != "for" { // which would start an expression
				name = hclwrite.TokensForIdentifier(key)
			}
			attributes = append(attributes, hclwrite.ObjectAttrTokens{Name: name, Value: tokensOf(v[key])})
		}
		return hclwrite.TokensForObject(attributes)
	}
	return hclwrite.TokensForIdentifier("null")
}
