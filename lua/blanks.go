package lua

import (
	"bytes"

	"github.com/pxrun/pxrun/internal/base/input"
)

// gopher-lua's parser rejects some characters that Lua 5.1 ignores: form feeds, vertical tabs, and the bracket in a line
// comment such as `--[== title`. This file replaces them with spaces, so that byte offsets do not change.
//
// Strings must stay as they are. Besides quotes, Lua has long brackets: [[text]], or [==[text]==] with any number of equal
// signs. After "--", long brackets make a block comment.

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
