package editor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// Kind is what can be written at a place.
type Kind int

// The kinds. At a Statement an attribute or a block begins.
const (
	Nothing Kind = iota
	Statement
	Label
	Value
)

// Written is the head of a block: its type and the labels so far.
type Written struct {
	Type   string
	Labels []string
}

// Place is where the cursor stands.
type Place struct {
	Kind Kind
	// Blocks are those around the place, the outermost first.
	Blocks []Written
	// Word is what was begun right before the cursor: a name, a reference such as cluster.lab.no, or what a text holds.
	Word string
	// Head is the block whose label is written, at a Label.
	Head Written
	// Attribute is the one whose value is written, at a Value; Quoted says that it is inside of a text.
	Attribute string
	Quoted    bool
	// Used are the attributes that the block has before the place.
	Used []string
	// Iterators are the names that the dynamic blocks around the place give their elements.
	Iterators []string
}

// frame is a pair of braces or brackets that is open. Only those of blocks hold statements.
type frame struct {
	block     *Written
	statement hclsyntax.Tokens
	used      []string
	iterator  string // the value of that attribute
}

func (f *frame) end() {
	if len(f.statement) > 1 && f.statement[1].Type == hclsyntax.TokenEqual {
		f.used = append(f.used, string(f.statement[0].Bytes))
		if len(f.statement) == 3 && string(f.statement[0].Bytes) == "iterator" {
			f.iterator = string(f.statement[2].Bytes)
		}
	}
	f.statement = nil
}

// At finds the place of an offset into a text.
func At(src []byte, offset int) Place {
	offset = min(max(offset, 0), len(src))
	tokens, _ := hclsyntax.LexConfig(src[:offset], "", hcl.InitialPos) // what is wrong is told elsewhere
	frames := []*frame{{block: &Written{}}}
	for _, t := range tokens {
		top := frames[len(frames)-1]
		switch t.Type {
		case hclsyntax.TokenEOF:
		case hclsyntax.TokenComment:
			if !strings.HasSuffix(string(t.Bytes), "\n") && !strings.HasSuffix(string(t.Bytes), "*/") {
				return Place{}
			}
			if top.block != nil && strings.HasSuffix(string(t.Bytes), "\n") {
				top.end()
			}
		case hclsyntax.TokenNewline:
			if top.block != nil {
				top.end()
			}
		case hclsyntax.TokenOBrace:
			next := &frame{}
			if top.block != nil && !slices.ContainsFunc(top.statement, isEqualSign) && len(top.statement) > 0 {
				head := headOf(top.statement)
				next.block = &head
				top.statement = nil
			}
			frames = append(frames, next)
		case hclsyntax.TokenOBrack, hclsyntax.TokenOParen, hclsyntax.TokenTemplateInterp, hclsyntax.TokenTemplateControl:
			frames = append(frames, &frame{})
		case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen, hclsyntax.TokenTemplateSeqEnd:
			if len(frames) > 1 {
				frames = frames[:len(frames)-1]
			}
		default:
			top.statement = append(top.statement, t)
		}
	}
	return placeIn(frames, offset)
}

func placeIn(frames []*frame, offset int) Place {
	var p Place
	var around *frame
	for _, f := range frames {
		if f.block == nil {
			continue
		}
		if around = f; f.block.Type != "" {
			p.Blocks = append(p.Blocks, *f.block)
		}
		inForEach := len(f.statement) > 0 && string(f.statement[0].Bytes) == "for_each"
		if f.block.Type == "dynamic" && len(f.block.Labels) > 0 && !inForEach {
			p.Iterators = append(p.Iterators, cmp.Or(f.iterator, f.block.Labels[0]))
		}
	}
	top := frames[len(frames)-1]
	p.Used = around.used
	text, quoted := openText(top.statement)
	switch {
	case top != around || slices.ContainsFunc(around.statement, isEqualSign):
		if len(around.statement) == 0 {
			return Place{}
		}
		p.Kind, p.Attribute, p.Word, p.Quoted = Value, string(around.statement[0].Bytes), text, quoted
		if !quoted {
			p.Word = reference(top.statement, offset)
		}
	case quoted && top.statement[0].Type == hclsyntax.TokenIdent:
		p.Kind, p.Head, p.Word = Label, headOf(top.statement), text
		p.Head.Labels = p.Head.Labels[:len(p.Head.Labels)-1]
	case len(top.statement) == 0:
		p.Kind = Statement
	case len(top.statement) == 1 && top.statement[0].Type == hclsyntax.TokenIdent && top.statement[0].Range.End.Byte == offset:
		p.Kind, p.Word = Statement, string(top.statement[0].Bytes)
	}
	return p
}

// headOf reads the head of a block; a label that is not closed yet counts.
func headOf(tokens hclsyntax.Tokens) Written {
	w := Written{Type: string(tokens[0].Bytes)}
	for _, t := range tokens[1:] {
		switch t.Type {
		case hclsyntax.TokenOQuote:
			w.Labels = append(w.Labels, "")
		case hclsyntax.TokenQuotedLit:
			if len(w.Labels) > 0 {
				w.Labels[len(w.Labels)-1] += string(t.Bytes)
			}
		case hclsyntax.TokenIdent:
			w.Labels = append(w.Labels, string(t.Bytes))
		}
	}
	return w
}

// openText is what a text holds that is not closed yet.
func openText(tokens hclsyntax.Tokens) (text string, open bool) {
	for _, t := range tokens {
		switch t.Type {
		case hclsyntax.TokenOQuote:
			text, open = "", true
		case hclsyntax.TokenCQuote:
			open = false
		case hclsyntax.TokenQuotedLit:
			text += string(t.Bytes)
		}
	}
	return text, open
}

// reference is the chain of names and dots that ends at the offset.
func reference(tokens hclsyntax.Tokens, offset int) string {
	chain := ""
	for i := len(tokens) - 1; i >= 0; i-- {
		t := tokens[i]
		if t.Range.End.Byte != offset || t.Type != hclsyntax.TokenIdent && t.Type != hclsyntax.TokenDot {
			break
		}
		chain, offset = string(t.Bytes)+chain, t.Range.Start.Byte
	}
	return chain
}

func isEqualSign(t hclsyntax.Token) bool { return t.Type == hclsyntax.TokenEqual }
