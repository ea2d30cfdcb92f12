// Package shellfile completes shell scripts that are embedded from files, where shellcheck can read them.
package shellfile

import "strings"

// Fill replaces each @NAME@ in a script, given pairs of a name and its text. The text is not quoted. The script's last
// line break is dropped, so that the result can stand inside a line.
func Fill(script string, pairs ...string) string {
	for i := 0; i < len(pairs); i += 2 {
		script = strings.ReplaceAll(script, "@"+pairs[i]+"@", pairs[i+1])
	}
	return strings.TrimSuffix(script, "\n")
}
