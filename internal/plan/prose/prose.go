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

// adviceWord also matches strings and flags, so that no word in them is taken for an attribute.
var adviceWord = lazy.Compile(adviceString +
	`|--arg \w+|(?:(?:longer|lower|higher) )?([\w./-]*\w)(?: = (?:` + adviceValue + `))?`)

// firstWord matches a string, or the value of the first entry of a map.
var firstWord = lazy.Compile(`^(?:\{ "\w+" = )?"(\w+)"`)

// ParseForeignAdvice finds the attributes in the advice of a third-party module, which can only give text. A plain word
// such as "wait" counts only in "wait = 1" or "a longer wait". The result is a guess, so no safety check may depend on it.
//
// An override is a refusal's advice on how to continue, such as "set force = true". Knowing its attributes lets pxrun
// show them in another form, for example as flags.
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
			setting = permit.Assignment(name, value, wordOf(value))
		}
		parsed = permit.Join("", parsed, setting.Prefixed(text[parsedUpTo:nameStart]))
		parsedUpTo = end
	}
	return parsed.Then(text[parsedUpTo:])
}

func wordOf(value string) string {
	if match := firstWord.FindStringSubmatch(value); match != nil {
		return match[1]
	}
	return ""
}
