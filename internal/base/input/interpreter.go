package input

import (
	"bytes"
	"strings"
)

// Interpreter returns the program and the options that a script names after "#!" in its first line, or else /bin/sh.
func Interpreter(script []byte) []string {
	first, _, _ := bytes.Cut(script, []byte("\n"))
	line, named := strings.CutPrefix(string(first), "#!")
	words := strings.Fields(line)
	if !named || len(words) == 0 {
		return []string{"/bin/sh"}
	}
	if len(words) > 1 && strings.HasSuffix(words[0], "/env") && strings.HasPrefix(words[1], "-S") {
		_, options, _ := strings.Cut(line, words[0])
		return []string{words[0], strings.TrimSpace(options)} // env splits them by its own rules for quotes
	}
	return words
}
