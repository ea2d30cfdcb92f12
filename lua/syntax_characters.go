package lua

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/yuin/gopher-lua/parse"
)

// characterProblem explains a syntax error that a character outside ASCII has caused, and returns nil for any other.
// The parser reads bytes, so its own message shows only the first byte of the character.
func characterProblem(name string, src []byte, e *parse.Error) diag.List {
	src = input.Normalize(src)
	if e.Message == "unterminated string" {
		return quoteProblem(name, src, e)
	}
	at := diag.Line(name, src, e.Pos.Line)
	begin := at.Start.Byte - at.Start.Column + 1
	offset := begin + e.Pos.Column - 1
	if len(e.Token) != 1 || offset < begin || offset >= len(src) {
		return nil
	}
	r, size := utf8.DecodeRune(src[offset:])
	if size == 1 {
		return nil
	}
	at.Start.Column, at.Start.Byte = 1+utf8.RuneCount(src[begin:offset]), offset
	at.End.Column, at.End.Byte = at.Start.Column+1, offset+size
	text := fmt.Sprintf("The character %q (%U) can be used only in a string or a comment.", r, r)
	if pasted, ok := input.LookUpPasted(r); ok {
		text = pasted.Explain()
	}
	return diag.Error("Lua syntax error", text, at)
}

// quoteProblem explains a string that ends with a typographic quote. The parser has passed the end of its line.
func quoteProblem(name string, src []byte, e *parse.Error) diag.List {
	quote, found := input.FindPastedQuote([]byte(e.Token))
	if !found {
		return nil
	}
	line := e.Pos.Line - 1
	if e.Pos.Line == parse.EOF {
		line = 1 + bytes.Count(src, []byte("\n"))
	}
	return diag.Error("Lua syntax error", "The string has no closing quote. "+quote.Explain(), diag.Line(name, src, line))
}
