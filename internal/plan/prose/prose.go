// Package prose has texts that the engine and its reports share, and parses the advice of third-party modules.
package prose

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

const (
	adviceString = `"(?:[^"\\]|\\.)*"`
	adviceValue  = adviceString + `|[\[{](?:` + adviceString + `|[^"\]}])*[\]}]|\w+`
)

// adviceWord matches a quoted string, a flag such as `--arg force`, or a possible attribute such as `longer wait` or
// `wait = 1`. Only the last captures a name. The first two keep the words in them from being taken for attributes.
var adviceWord = lazy.Compile(adviceString +
	`|--arg \w+|(?:(?:longer|lower|higher) )?([\w./-]*\w)(?: = (?:` + adviceValue + `))?`)

// plainValue captures shutdown in both `"shutdown"` and `{ "100" = "shutdown" }`.
var plainValue = lazy.Compile(`^(?:\{ "\w+" = )?"(\w+)"`)

// ParseForeignAdvice finds the attributes in a third-party module's advice, such as "set force = true", so that pxrun can
// show them as flags. A name with an underscore always counts. A plain word such as "wait" counts only in "wait = 1" or
// "a longer wait". The result is a guess, so no safety check may depend on it.
func ParseForeignAdvice(text string) (parsed permit.Advice) {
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
		parsed = permit.Join("", parsed, setting.Prefixed(text[parsedUpTo:nameStart]))
		parsedUpTo = end
	}
	return parsed.Then(text[parsedUpTo:])
}

func plainValueOf(value string) string {
	if match := plainValue.FindStringSubmatch(value); match != nil {
		return match[1]
	}
	return ""
}
