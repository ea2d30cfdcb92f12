package report

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

var (
	// labelled matches what precedes the last column of a line: "  --limit HOSTS   ", or the mark of a list item.
	labelled = lazy.Compile(`^(.*\S {2,}| *(?:[-*|]|\d+\.) | *)`)
	listItem = lazy.Compile(`^([-*]|\d+\.) `)
	// startsBlock matches a line that does not continue the paragraph above it.
	startsBlock = lazy.Compile("^($| |[-*|] |\\|-|#|\\d+\\. |```)")
)

// Hang breaks the lines that are too wide at spaces. Each continues below its last column.
func (l Look) Hang(text string) string {
	return strings.Join(l.hang(strings.Split(text, "\n")...), "\n")
}

func (l Look) hang(lines ...string) []string {
	var out []string
	for _, line := range lines {
		if !l.tooWide(line) {
			out = append(out, line)
			continue
		}
		label := labelled.FindString(line)
		rest := line[len(label):]
		if textWidth(label) > l.Width/2 { // too little is left beside it
			out = append(out, wrap(strings.TrimRight(label, " "), l.Width)...)
			label = leadingSpace(line) + "    "
		}
		indent := strings.Repeat(" ", textWidth(label))
		for _, part := range wrap(rest, l.Width-len(indent)) {
			out, label = append(out, label+part), indent
		}
	}
	return out
}

func (l Look) tooWide(line string) bool { return l.Width > 0 && textWidth(line) > l.Width }

// Reflow is Hang for help and Markdown that were broken for another width. Code and example commands stay whole, so that they can be copied.
func (l Look) Reflow(text string) string {
	var out []string
	code := false
	for lines := strings.Split(text, "\n"); len(lines) > 0; {
		line, n := lines[0], 1
		fence := strings.HasPrefix(line, "```")
		code = code != fence
		if code || fence || strings.HasPrefix(line, "  pxrun ") && labelled.FindString(line) == "  " {
			out, lines = append(out, line), lines[1:]
			continue
		}
		for n < len(lines) && continues(line, lines[n]) {
			n++
		}
		paragraph := lines[:n]
		if n > 1 && slices.ContainsFunc(paragraph, l.tooWide) {
			paragraph = []string{spaced(strings.Join(paragraph, " "))}
		}
		out, lines = append(out, l.hang(paragraph...)...), lines[n:]
	}
	return strings.Join(out, "\n")
}

// continues reports whether a line belongs to the paragraph or list item that starts with first.
func continues(first, line string) bool {
	if mark := listItem.FindString(first); mark != "" {
		return !startsBlock.MatchString(strings.TrimPrefix(line, strings.Repeat(" ", len(mark))))
	}
	return !startsBlock.MatchString(first) && !startsBlock.MatchString(line)
}

// suggest is a sentence that ends in a command. The command gets its own line rather than being broken.
func (l Look) suggest(lead, command string) []string {
	command = l.paint(accent, command)
	if line := lead + " " + command; !l.tooWide(line) {
		return []string{line}
	}
	return []string{lead, leadingSpace(lead) + "  " + command}
}
