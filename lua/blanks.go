package lua

import "bytes"

// normalizeBlanks puts spaces in place of characters that Lua 5.1 ignores but gopher-lua's parser rejects: form feeds,
// vertical tabs, and the bracket in a short comment such as `--[== title`. Byte offsets do not change.
func normalizeBlanks(src []byte) []byte {
	src = bytes.Clone(src)
	for rest := src; len(rest) > 0; {
		length := max(longBracketLength(rest), 1)
		switch {
		case rest[0] == '\f', rest[0] == '\v':
			rest[0] = ' '
		case rest[0] == '"', rest[0] == '\'':
			length = quotedLength(rest)
		case bytes.HasPrefix(rest, []byte("--")):
			length = 2 + blankShortComment(rest[2:])
		}
		rest = rest[length:]
	}
	return src
}

// blankShortComment returns the length of the comment that text begins with, and blanks the opening bracket of a short one.
func blankShortComment(text []byte) int {
	if length := longBracketLength(text); length > 0 {
		return length
	}
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if bytes.HasPrefix(line, []byte("[")) {
		line[0] = ' '
	}
	return len(line)
}

// longBracketLength is the length of the [==[…]==] that text begins with, or 0.
func longBracketLength(text []byte) int {
	if len(text) == 0 || text[0] != '[' {
		return 0
	}
	body, opens := bytes.CutPrefix(bytes.TrimLeft(text[1:], "="), []byte("["))
	if !opens {
		return 0
	}
	closing := bytes.ReplaceAll(text[:len(text)-len(body)], []byte("["), []byte("]"))
	_, after, _ := bytes.Cut(body, closing)
	return len(text) - len(after)
}

// quotedLength is the length of the string that text begins with.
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
