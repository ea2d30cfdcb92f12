package machine

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// trimPlainly applies the common forms of ${name#pattern} and ${name%pattern} to a value: the pattern is literal text, with at most
// a star at its outer end. The expander compiles a regular expression each time. ok is false for any other expansion.
func (s *shell) trimPlainly(value string, e *syntax.Expansion) (trimmed string, ok bool) {
	if e.Word == nil || len(e.Word.Parts) == 0 {
		return "", false
	}
	parts := slices.Clone(e.Word.Parts)
	outer, cut := 0, strings.CutPrefix
	switch e.Op {
	case syntax.RemSmallPrefix, syntax.RemLargePrefix:
	case syntax.RemSmallSuffix, syntax.RemLargeSuffix:
		outer, cut = len(parts)-1, strings.CutSuffix
	default:
		return "", false
	}
	starred := false
	if lit, isLit := parts[outer].(*syntax.Lit); isLit {
		rest := &syntax.Lit{}
		rest.Value, starred = cut(lit.Value, "*")
		parts[outer] = rest
	}
	// As in a word that is split, unquoted parts must have no wildcards.
	literal, ok := s.plainWord(&syntax.Word{Parts: parts}, true)
	if !ok {
		return "", false
	}
	if starred {
		return trimThrough(value, literal, e.Op), true
	}
	trimmed, _ = cut(value, literal)
	return trimmed, true
}

// trimThrough removes everything from one end of a value up to and including a separator.
func trimThrough(value, separator string, op syntax.ParExpOperator) string {
	at := strings.Index(value, separator)
	if at < 0 {
		return value
	}
	if op == syntax.RemLargePrefix || op == syntax.RemSmallSuffix {
		at = strings.LastIndex(value, separator)
	}
	if op == syntax.RemSmallPrefix || op == syntax.RemLargePrefix {
		return value[at+len(separator):]
	}
	return value[:at]
}
