// Package unread has the error for output that pxrun does not understand (ADR 137).
package unread

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// ReportCommand saves the output that a maintainer needs.
const ReportCommand = "pxrun doctor --report FILE"

// maxLine is the number of characters that a message quotes.
const maxLine = 120

// Error says that the output of a program or the content of a file has an unknown form, or could not be read.
type Error struct {
	// Program is the command without its variable arguments, or the path of the file.
	Program string
	// Line is the first line that was not understood. It is empty if expected output is missing.
	Line string
	// Failed says that the program has reported an error or timed out. Line is then the reason.
	Failed bool
}

var (
	urlLogin      = lazy.Compile(`://[^\s"]+@`)
	passwordValue = lazy.Compile(`(?i)((?:passw(?:or)?d|secret|token)\s*=\s*)(?:"[^"]*"|'[^']*'|\S+)`)
)

// Output returns the error for text, which starts at the first line that was not understood. It masks credentials,
// because the line reaches logs and notifications.
func Output(program, text string) *Error {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	line = urlLogin.ReplaceAllString(line, "://"+secret.Masked+"@")
	line = passwordValue.ReplaceAllString(line, "${1}"+secret.Masked)
	return &Error{Program: program, Line: strings.TrimSpace(line)}
}

var stringOrNonFinite = lazy.Compile(`"(?:[^"\\\n]|\\.)*"|-?\b(?:inf|nan)\b`)

// FiniteJSON replaces the bare words inf and nan with null. Ceph prints them after a division by zero.
func FiniteJSON(text string) string {
	if json.Valid([]byte(text)) {
		return text
	}
	return stringOrNonFinite.ReplaceAllStringFunc(text, func(token string) string {
		if token[0] == '"' {
			return token
		}
		return "null"
	})
}

// DecodeJSON decodes the output of a program, or returns an *Error.
func DecodeJSON(program string, text []byte, into any) error {
	if json.Unmarshal(text, into) != nil && json.Unmarshal([]byte(FiniteJSON(string(text))), into) != nil {
		return Output(program, string(text))
	}
	return nil
}

// Summary is the message without the advice.
func (e *Error) Summary() string {
	if e.Failed {
		return fmt.Sprintf("%s gave no complete answer: %.*q", e.Program, maxLine, e.Line)
	}
	source := "the output of "
	if strings.HasPrefix(e.Program, "/") {
		source = "the content of "
	}
	return fmt.Sprintf("pxrun does not understand %s%s: %.*q", source, e.Program, maxLine, e.Line)
}

func (e *Error) Error() string {
	if e.Failed {
		return e.Summary()
	}
	return e.Summary() + " (to report this, run " + ReportCommand + ")"
}
