package frame

import (
	"slices"
	"strconv"
	"strings"
)

// listing is a script of this package, split into its reads.
type listing struct {
	// prelude is the title, with the lines that a caller has put below it.
	prelude string
	reads   []listedRead
	// tail is the text after the last read. It includes the rest of a larger script that contains this one.
	tail string
	// unbundled makes pack read each file on its own.
	unbundled bool
}

type listedRead struct {
	Read
	// condition is the text "TEST || " that Unless or Read.EmptyIf has put before the read.
	condition string
	// bundled are the files of a bundle.
	bundled []listedRead
}

// parseListing is the inverse of Script and Unbuffered. ok is false for any other text.
func parseListing(script string) (l listing, ok bool) {
	_, head, _ := strings.Cut(frameHead, "\n")
	prelude, body, hasHead := strings.Cut(script, head)
	body, rest, hasTail := strings.Cut(body, frameTail)
	if !hasHead || !hasTail {
		return l, false
	}
	l.prelude = prelude
	l.tail = frameTail + rest
	for _, line := range splitStatements(body) {
		if group, isGroup := strings.CutPrefix(line, "p "); isGroup {
			l.reads = append(l.reads, parseGroup(group)...)
			continue
		}
		at := 0
		if !strings.HasPrefix(line, "c ") {
			at = strings.Index(line, " || c ") + len(" || ")
		}
		words := strings.SplitN(line[min(at, len(line)):], " ", 4)
		if len(words) < 4 || words[0] != "c" {
			return l, false
		}
		seconds, _ := strconv.Atoi(words[2])
		l.reads = append(l.reads, listedRead{Read: Read{Name: words[1], Seconds: seconds, Command: words[3]}, condition: line[:at]})
	}
	return l, true
}

// parseGroup is the inverse of writeGroup.
func parseGroup(group string) (reads []listedRead) {
	limit, group, _ := strings.Cut(group, " ")
	seconds, _ := strconv.Atoi(limit)
	group = strings.ReplaceAll(strings.TrimSuffix(group, `' "$@"`), `'"'"'`, "'")
	_, body, _ := strings.Cut(group, groupHead)
	for _, line := range splitStatements(body) {
		name, command, _ := strings.Cut(strings.TrimPrefix(line, "r "), " ")
		reads = append(reads, listedRead{Read: Read{Name: name, Seconds: seconds, Command: command, Pmxcfs: true}})
	}
	return reads
}

// splitStatements splits shell text at the newlines that are outside of quotes.
func splitStatements(text string) (lines []string) {
	start, quote := 0, byte(0)
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && quote != '\'':
			i++
		case c == quote:
			quote = 0
		case quote != 0:
		case c == '\'', c == '"':
			quote = c
		case c == '\n':
			lines = append(lines, text[start:i])
			start = i + 1
		}
	}
	return lines
}

// without leaves out the reads that have an answer.
func (l listing) without(answers map[string]Answer) listing {
	l.reads = slices.DeleteFunc(slices.Clone(l.reads), func(r listedRead) bool {
		_, answered := answers[r.Name]
		return answered
	})
	return l
}

// hasOnlyReads reports whether the script runs no command before or after its reads.
func (l listing) hasOnlyReads() bool { return l.prelude == frameTitle && l.tail == bufferedTail }
