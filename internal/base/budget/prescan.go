package budget

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// clearlyWithinLimits spares ordinary files a second pass of HCL's lexer, which is half the cost of parsing. It never counts less than
// checkTokens, and returns false for whatever it cannot follow exactly: heredocs, block comments, exponents, syntax errors.
func clearlyWithinLimits(src []byte) bool {
	if !utf8.Valid(src) {
		return false
	}
	p := prescan{levels: []level{{lines: true}}}
	for len(src) > 0 {
		var n int
		if p.top().closer == '"' {
			n = p.quoted(src)
		} else {
			n = p.code(src)
		}
		if n == 0 || n > len(src) || len(p.levels) > maxNesting || p.top().operators >= maxOperators {
			return false
		}
		src = src[n:]
	}
	return len(p.levels) == 1
}

// prescan follows brackets and quotes. Its methods return how many bytes they consumed, or 0 to give up.
type prescan struct{ levels []level }

type level struct {
	closer    byte
	lines     bool // a new line ends the expression
	operators int
}

func (p *prescan) top() *level { return &p.levels[len(p.levels)-1] }

func (p *prescan) open(closer byte, lines bool) {
	p.top().operators++
	p.levels = append(p.levels, level{closer: closer, lines: lines})
}

func (p *prescan) leave(closer byte) int {
	if p.top().closer != closer {
		return 0
	}
	p.levels = p.levels[:len(p.levels)-1]
	return 1
}

func (p *prescan) quoted(src []byte) int {
	switch src[0] {
	case '"':
		return p.leave('"')
	case '\n', '\r':
		return 0
	case '\\':
		if !oneOf(src, 1, `nrtuU"\`) {
			return 0
		}
		return 2
	case '$', '%':
		if oneOf(src, 1, `$%\`) {
			return 0
		}
		if oneOf(src, 1, "{") {
			p.open('}', false)
			return 2
		}
	}
	return 1
}

func (p *prescan) code(src []byte) int {
	switch c := src[0]; {
	case c == ' ', c == '\t', c == '_', 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z':
	case '0' <= c && c <= '9':
		n := 1
		for oneOf(src, n, "0123456789.") {
			n++
		}
		if n > maxDigits || oneOf(src, n, "eE") {
			return 0
		}
		p.top().operators += n
		return n
	case c == '#', c == '/' && oneOf(src, 1, "/"):
		return bytes.IndexByte(src, '\n') + 1
	case c == '/' && oneOf(src, 1, "*"), c == '<' && oneOf(src, 1, "<"), c == '~', c >= utf8.RuneSelf:
		return 0
	case c == ',', c == '\n' && p.top().lines:
		p.top().operators = 0
	case oneOf(src, 0, `{[("`):
		p.open(`}])"`[strings.IndexByte(`{[("`, c)], c == '{')
	case oneOf(src, 0, "}])"):
		return p.leave(c)
	default:
		p.top().operators++
	}
	return 1
}

func oneOf(src []byte, i int, set string) bool {
	return i < len(src) && strings.IndexByte(set, src[i]) >= 0
}
