// Package prose has texts that the engine and its reports share, and parses the advice of third-party modules.
package prose

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// A third-party module gives its advice as plain text, such as "set force = true, or use a longer wait". To show the attributes
// as flags, pxrun needs a permit.Permission: the same text, with "force = true" and "wait" marked as settings.

const (
	adviceString = `"(?:[^"\\]|\\.)*"`
	// adviceValue is a string, a [list] or {map} that is not nested, or a single word.
	adviceValue = adviceString + `|[\[{](?:` + adviceString + `|[^"\]}])*[\]}]|\w+`
	// adviceAttribute is "NAME", "longer NAME" or "NAME = VALUE". It captures NAME.
	adviceAttribute = `(?:(?:longer|lower|higher) )?([\w./-]*\w)(?: = (?:` + adviceValue + `))?`
)

// adviceWord also matches quoted strings and flags, so that the words in them are not taken for attributes.
var adviceWord = lazy.Compile(adviceString + `|--arg \w+|` + adviceAttribute)

// ParseForeignAdvice marks the attributes in a text. A name with an underscore always counts. A plain word such as "wait" counts
// only in "wait = 1" or "a longer wait". The result is a guess, so no safety check may depend on it.
func ParseForeignAdvice(text string) (parsed permit.Permission) {
	parsedUpTo := 0
	for _, at := range adviceWord.Compiled().FindAllStringSubmatchIndex(text, -1) {
		start, end, nameStart, nameEnd := at[0], at[1], at[2], at[3]
		if nameStart < 0 { // the match is a string or a flag
			continue
		}
		name := text[nameStart:nameEnd]
		if isPlainWord := name == text[start:end] && !strings.Contains(name, "_"); isPlainWord {
			continue
		}
		setting := permit.Attribute(name)
		if value, hasValue := strings.CutPrefix(text[nameEnd:end], " = "); hasValue {
			setting = permit.Assignment(name, value, plainValueOf(value))
		}
		parsed = permit.Join("", parsed, setting.After(text[parsedUpTo:nameStart])) // Keep the words between settings.
		parsedUpTo = end
	}
	return parsed.Then(text[parsedUpTo:])
}

var plainValue = lazy.Compile(`^(?:\{ "\w+" = )?"(\w+)"`)

// plainValueOf strips the HCL syntax from a value: both `"shutdown"` and `{ "100" = "shutdown" }` give shutdown. Other forms give "".
func plainValueOf(value string) string {
	if match := plainValue.FindStringSubmatch(value); match != nil {
		return match[1]
	}
	return ""
}
