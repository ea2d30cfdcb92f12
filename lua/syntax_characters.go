package lua

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/yuin/gopher-lua/parse"
)

// This file handles the characters that gopher-lua's parser rejects.
//
// Lua 5.1 ignores some of them: form feeds, vertical tabs, and the bracket in a line comment such as `--[== title`. They become
// spaces, so that byte offsets do not change. Strings must stay as they are. Besides quotes, Lua has long brackets: [[text]], or
// [==[text]==] with any number of equal signs. After "--", long brackets make a block comment.
//
// Code that was pasted from a web page often has characters outside ASCII, such as the curly quotes in print(“hello”). The Lua
// parser reads bytes, so its error shows only the first byte of such a character. pxrun's error names the whole character.

// parserInput returns a script's text as the parser needs it. A first line that starts with #! becomes blank.
func parserInput(src []byte) []byte {
	src = input.Normalize(src)
	if line, _, _ := bytes.Cut(src, []byte("\n")); bytes.HasPrefix(line, []byte("#!")) {
		src = append(bytes.Repeat([]byte(" "), len(line)), src[len(line):]...)
	}
	return normalizeBlanks(src)
}

// normalizeBlanks returns a copy of src that the parser accepts. It steps over one string, comment or other byte at a time.
func normalizeBlanks(src []byte) []byte {
	src = bytes.Clone(src)
	for rest := src; len(rest) > 0; {
		length := 1
		switch {
		case rest[0] == '\f', rest[0] == '\v':
			rest[0] = ' '
		case rest[0] == '"', rest[0] == '\'':
			length = quotedLength(rest)
		case rest[0] == '[':
			if longString := longBracketLength(rest); longString > 0 {
				length = longString
			}
		case bytes.HasPrefix(rest, []byte("--")):
			comment, isBlock := cutCommentText(rest[len("--"):])
			if !isBlock && bytes.HasPrefix(comment, []byte("[")) {
				comment[0] = ' '
			}
			length = len("--") + len(comment)
		}
		rest = rest[length:]
	}
	return src
}

// cutCommentText takes the source after a "--", and returns the part that belongs to the comment.
func cutCommentText(text []byte) (comment []byte, isBlock bool) {
	if length := longBracketLength(text); length > 0 {
		return text[:length], true
	}
	line, _, _ := bytes.Cut(text, []byte("\n"))
	return line, false
}

// longBracketLength returns the length of the [==[…]==] that text begins with, or 0. An unclosed one extends to the end.
func longBracketLength(text []byte) int {
	if len(text) == 0 || text[0] != '[' {
		return 0
	}
	body, opens := bytes.CutPrefix(bytes.TrimLeft(text[1:], "="), []byte("["))
	if !opens {
		return 0
	}
	opening := text[:len(text)-len(body)]
	closing := bytes.ReplaceAll(opening, []byte("["), []byte("]"))
	_, after, _ := bytes.Cut(body, closing)
	return len(text) - len(after)
}

// quotedLength returns the length of the quoted string that text begins with, including its quotes.
func quotedLength(text []byte) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[0]:
			return i + 1
		}
	}
	return len(text)
}

// characterProblem returns that error, or nil if the parser's error e has another cause.
func characterProblem(file string, src []byte, e *parse.Error) diag.List {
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
