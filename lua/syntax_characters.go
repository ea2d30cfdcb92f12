package lua

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/yuin/gopher-lua/parse"
)

// Code that was pasted from a web page often has characters outside ASCII, such as the curly quotes in print(“hello”).
// The Lua parser reads bytes, so its error shows only the first byte of such a character. This file writes an error that
// names the whole character.

// characterProblem returns that error, or nil if the parser's error e has another cause.
func characterProblem(file string, src []byte, e *parse.Error) diag.List {
	src = input.Normalize(src)
	if e.Message == "unterminated string" {
		return quoteProblem(file, src, e)
	}
	char, at, found := findRejectedCharacter(file, src, e)
	if !found {
		return nil
	}
	text := fmt.Sprintf("The character %q (%U) can be used only in a string or a comment.", char, char)
	if pasted, isWellKnown := input.LookUpPasted(char); isWellKnown {
		text = pasted.Explain()
	}
	return diag.Error("Lua syntax error", text, at)
}

// findRejectedCharacter returns the multi-byte character at whose first byte the parser has stopped, and its place.
func findRejectedCharacter(file string, src []byte, e *parse.Error) (char rune, at diag.Range, found bool) {
	at = diag.Line(file, src, e.Pos.Line) // This range begins after the line's indentation.
	indentation := at.Start.Column - 1
	lineStart := at.Start.Byte - indentation
	charStart := lineStart + e.Pos.Column - 1 // The parser's columns count bytes, from 1.
	rejectedOneByte := len(e.Token) == 1
	if !rejectedOneByte || charStart < lineStart || charStart >= len(src) {
		return 0, at, false
	}
	char, size := utf8.DecodeRune(src[charStart:])
	column := 1 + utf8.RuneCount(src[lineStart:charStart]) // The columns of a diagnostic count characters.
	at.Start.Column, at.End.Column = column, column+1
	at.Start.Byte, at.End.Byte = charStart, charStart+size
	return char, at, size > 1
}

// quoteProblem explains a string that the user has closed with a curly quote, as in "hello”. It returns nil if the
// unterminated string has no such quote.
func quoteProblem(file string, src []byte, e *parse.Error) diag.List {
	quote, found := input.FindPastedQuote([]byte(e.Token))
	if !found {
		return nil
	}
	at := diag.Line(file, src, lineOfUnterminatedString(src, e))
	return diag.Error("Lua syntax error", "The string has no closing quote. "+quote.Explain(), at)
}

// lineOfUnterminatedString corrects the position of e. The parser notices the missing quote only when it has reached the
// next line, or the end of the file.
func lineOfUnterminatedString(src []byte, e *parse.Error) int {
	if e.Pos.Line == parse.EOF {
		return 1 + bytes.Count(src, []byte("\n"))
	}
	return e.Pos.Line - 1
}
