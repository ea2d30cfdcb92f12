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
	more   = "More below. |"
)

// Fit wraps the paragraphs that are wider than Limit. A table row cannot be wrapped, so the sentences of its last cell
// that do not fit go into a list below the table. Code blocks stay as they are.
func Fit(page string) string {
	var out, below []string
	code := false
	for line := range strings.SplitSeq(page, "\n") {
		row := strings.HasPrefix(line, "|")
		if !row && len(below) > 0 {
			out, below = append(append(out, ""), below...), nil
		}
		code = code != strings.HasPrefix(line, "```")
		switch {
		case code || width(line) <= Limit:
			out = append(out, line)
		case row:
			kept, item := splitRow(line)
			out, below = append(out, kept), append(below, wrap(item)...)
		default:
			out = append(out, wrap(line)...)
		}
	}
	return strings.Join(out, "\n")
}

func width(text string) int { return utf8.RuneCountInString(text) }

// splitRow divides a row into what fits and a list item, which is named after the row's first cell. If not even the
// first sentence fits, the cell keeps its beginning and the item has all of it.
func splitRow(row string) (kept, item string) {
	row = strings.TrimSuffix(row, " |")
	name, _, _ := strings.Cut(strings.TrimPrefix(row, "| "), " | ")
	cut := strings.LastIndex(row, "| ") + len("| ")
	for strings.HasSuffix(row[:cut], `\| `) {
		cut = strings.LastIndex(row[:cut-len("| ")], "| ") + len("| ")
	}
	end, kept := cut, row[:cut]
	sentences, clauses := false, false
	for _, word := range words(row[cut:]) {
		end += len(word) + 1
		if end >= len(row) || width(row[:end]+more) > Limit {
			break
		}
		clause := strings.ContainsAny(word[max(0, len(word)-1):], ",;:")
		if strings.HasSuffix(word, ".") {
			kept, cut, sentences = row[:end], end, true
		} else if !sentences && (clause || !clauses) && width(row[:end]+"… "+more) <= Limit {
			kept, clauses = strings.TrimRight(row[:end], ",;:… ")+" … ", clause
		}
	}
	return kept + more, "- " + name + ": " + strings.ReplaceAll(row[cut:], `\|`, "|")
}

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
