// Package docwidth keeps the lines of generated Markdown short enough to read in an editor or a diff.
package docwidth

import (
	"strings"
	"unicode/utf8"
)

const (
	// Limit is the most columns that a line of the manual may have.
	Limit = 200

	wrapAt = 120
)

// Fit wraps the paragraphs and list items that are wider than Limit. Tables and code blocks stay as they are.
func Fit(page string) string {
	var out []string
	code := false
	for line := range strings.SplitSeq(page, "\n") {
		code = code != strings.HasPrefix(line, "```")
		if code || strings.HasPrefix(line, "|") || width(line) <= Limit {
			out = append(out, line)
		} else {
			out = append(out, wrap(line)...)
		}
	}
	return strings.Join(out, "\n")
}

func width(text string) int { return utf8.RuneCountInString(text) }

// words splits a text at spaces, except in code spans.
func words(text string) (all []string) {
	for word := range strings.SplitSeq(text, " ") {
		if last := len(all) - 1; last >= 0 && strings.Count(all[last], "`")%2 == 1 {
			all[last] += " " + word
		} else {
			all = append(all, word)
		}
	}
	return all
}

// wrap breaks a paragraph or a list item, but not before a word that Markdown would take for the start of a block.
func wrap(line string) []string {
	text := strings.TrimLeft(line, " ")
	indent, all := line[:len(line)-len(text)], words(text)
	lines := []string{indent + all[0]}
	if all[0] == "-" {
		indent += "  "
	}
	for _, word := range all[1:] {
		last := &lines[len(lines)-1]
		if width(*last)+1+width(word) > wrapAt && strings.Trim(word, "-+*#>=|.)0123456789") != "" {
			lines = append(lines, indent+word)
		} else {
			*last += " " + word
		}
	}
	return lines
}
