package lsp

import (
	"bytes"
	"unicode/utf8"
)

// Editors count lines from 0, and characters in UTF-16 units.

// positionOf is the position of an offset in a text.
func positionOf(text []byte, offset int) position {
	before := text[:min(max(offset, 0), len(text))]
	start := bytes.LastIndexByte(before, '\n') + 1
	return position{Line: bytes.Count(before, []byte("\n")), Character: units(before[start:])}
}

// offsetOf is the offset of a position; one beyond the end of its line is that end.
func offsetOf(text []byte, at position) int {
	offset := 0
	for range at.Line {
		next := bytes.IndexByte(text[offset:], '\n')
		if next < 0 {
			return len(text)
		}
		offset += next + 1
	}
	for left := at.Character; left > 0 && offset < len(text) && text[offset] != '\n'; {
		r, size := utf8.DecodeRune(text[offset:])
		offset, left = offset+size, left-unitsOf(r)
	}
	return offset
}

func units(text []byte) int {
	n := 0
	for _, r := range string(text) {
		n += unitsOf(r)
	}
	return n
}

func unitsOf(r rune) int {
	if r > 0xffff {
		return 2
	}
	return 1
}
