package editor

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// Explain says in Markdown what the word at an offset means; "" if there is nothing to say.
func Explain(language *runbooks.BlockType, src []byte, offset int) string {
	p := At(src, wordEnd(src, offset))
	around := inner(language, p.Blocks)
	if around == nil || p.Word == "" {
		return ""
	}
	switch p.Kind {
	case Statement:
		if a, ok := around.Attribute(p.Word); ok {
			return explainAttribute(a)
		}
		if b, ok := around.Block(p.Word); ok {
			return fmt.Sprintf("**%s**\n\n%s", b.Name, b.Doc)
		}
	case Label:
		if b, ok := around.Block(p.Head.Type); ok && len(p.Head.Labels) == 0 && b.Kinds[p.Word] != nil {
			return fmt.Sprintf("**%s**\n\n%s", p.Word, b.Kinds[p.Word].Doc)
		}
	case Value:
		if root, _, _ := strings.Cut(p.Word, "."); !p.Quoted && slices.Contains(p.Iterators, root) {
			return fmt.Sprintf("**%s**\n\n%s", root, iteratorDoc)
		}
		if s, ok := stock.FindScript(strings.TrimPrefix(p.Word, schema.BuiltIn)); ok && strings.HasPrefix(p.Word, schema.BuiltIn) {
			return fmt.Sprintf("**%s**\n\n%s\n\n%s", s.Name, s.Summary, s.Doc)
		}
	}
	return ""
}

func explainAttribute(a runbooks.AttributeType) string {
	text := fmt.Sprintf("**%s**", a.Name)
	if kind, ok := a.Schema["type"].(string); ok {
		text += " " + kind
	}
	if a.Required {
		text += ", required"
	}
	if value, ok := a.Schema["default"]; ok {
		text += fmt.Sprintf(", otherwise `%v`", value)
	}
	return text + "\n\n" + a.Doc
}

// wordEnd is the end of the word that an offset is in: of a name, or of what a text holds.
func wordEnd(src []byte, offset int) int {
	offset = min(max(offset, 0), len(src))
	if p := At(src, offset); p.Kind == Label || p.Quoted {
		if i := bytes.IndexAny(src[offset:], "\"\n$"); i >= 0 {
			return offset + i
		}
		return len(src)
	}
	for offset < len(src) && hclsyntax.ValidIdentifier("a"+string(src[offset:offset+1])) {
		offset++
	}
	return offset
}
