// Package advicekit lets tests write advice as plain text, and check the advice that they find in the source.
package advicekit

import (
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/permit"
)

const (
	adviceString = `"(?:[^"\\]|\\.)*"`
	// adviceValue is a string, a [list] or {map} that is not nested, or a single word.
	adviceValue = adviceString + `|[\[{](?:` + adviceString + `|[^"\]}])*[\]}]|\w+`
	// adviceAttribute is "NAME", "longer NAME" or "NAME = VALUE". It captures NAME.
	adviceAttribute = `(?:(?:longer|lower|higher) )?([\w./-]*\w)(?: = (?:` + adviceValue + `))?`
)

// adviceWord also matches quoted strings and flags, so that the words in them are not taken for attributes.
var adviceWord = regexp.MustCompile(adviceString + `|--arg \w+|` + adviceAttribute)

// Parse marks the attributes in a text, such as "set force = true, or use a longer wait".
// A name with an underscore always counts. A plain word such as "wait" counts only in "wait = 1" or "a longer wait".
func Parse(text string) (parsed permit.Permission) {
	parsedUpTo := 0
	for _, at := range adviceWord.FindAllStringSubmatchIndex(text, -1) {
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

var plainValue = regexp.MustCompile(`^(?:\{ "\w+" = )?"(\w+)"`)

// plainValueOf strips the HCL syntax from a value: both `"shutdown"` and `{ "100" = "shutdown" }` give shutdown. Other forms give "".
func plainValueOf(value string) string {
	if match := plainValue.FindStringSubmatch(value); match != nil {
		return match[1]
	}
	return ""
}
