package forms

import (
	"hash/maphash"
	"regexp"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// shape judges a text. It returns the text for the parser, or else the first line that it does not understand.
// Every shape allows an empty text.
type shape func(text string) (clean, unknown string)

var (
	// warning matches what programs write to standard error while they succeed. An answer has both streams.
	warning = lazy.Compile(`(?i)\b(warn|\w*warning|notice|deprecated)\b|^(\S+: )?([WN]|note|hint|info): | line \d+\.$|^Journal file |` +
		`^\s+(LANG\w*|LC_\w+) = |are supported and installed|^ERROR: ld\.so: |no version information available`)
	// complaint matches a tool's message about one of its arguments.
	complaint = lazy.Compile(`^(sh|environment|[gm]?awk|cat|cut|head|sort|grep|sed|ls|stat|readlink|pidof|df|dpkg-query|zpool|systemctl|journalctl): `)
	errorWord = lazy.Compile(`(?i)\b(error|fail(ed|ure)|fatal|cannot|can't|could not|unable|denied|refused|not found|fault|killed)\b|^E: `)
)

// matcher compiles an expression when it is first needed.
func matcher(expression string) func(string) bool {
	compiled := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
	var matched memo
	return func(line string) bool {
		line = strings.TrimRight(line, "\r\n")
		return matched.recall(maphash.String(memoSeed, line), func() bool { return compiled().MatchString(line) })
	}
}

// IsWarning reports whether a line has the words of a warning.
func IsWarning(line string) bool { return warning.MatchString(strings.TrimRight(line, "\r\n")) }

// isNoise reports whether a line that is not data can be ignored.
func isNoise(line string) bool {
	line = strings.TrimRight(line, " \t\r\n")
	return line == "" || strings.TrimLeft(line, " \t")[0] == '#' || complaint.MatchString(line) || warning.MatchString(line)
}

// firstContent is the first line that is not noise; "" if there is none.
func firstContent(text string) string {
	for line := range strings.Lines(text) {
		if !isNoise(line) {
			return line
		}
	}
	return ""
}

// rows is a list in which every line matches. Noise is removed.
func rows(expression string) shape {
	matches := matcher(expression)
	return func(text string) (string, string) {
		var clean strings.Builder
		for line := range strings.Lines(text) {
			if line == "\n" || matches(line) {
				clean.WriteString(line)
			} else if !isNoise(line) {
				return "", line
			}
		}
		return clean.String(), ""
	}
}

// some is a text in which at least one line matches. Its parser skips the lines that it does not need.
func some(expression string) shape {
	firstMatch := value(expression)
	return func(text string) (string, string) {
		_, unknown := firstMatch(text)
		return text, unknown
	}
}

// value is a text whose answer is the first line that matches. All other lines are removed.
func value(expression string) shape {
	matches := matcher(expression)
	return func(text string) (string, string) {
		for line := range strings.Lines(text) {
			if matches(line) {
				return line, ""
			}
		}
		return text, firstContent(text)
	}
}

// where requires a form of the selected lines, such as a known word for a state.
func where(selector, expression string) shape {
	selected, matches := matcher(selector), matcher(expression)
	return func(text string) (string, string) {
		for line := range strings.Lines(text) {
			if selected(line) && !matches(line) && !isNoise(line) {
				return "", line
			}
		}
		return text, ""
	}
}

// all applies shapes in order.
func all(shapes ...shape) shape {
	return func(text string) (_, unknown string) {
		for _, s := range shapes {
			if text, unknown = s(text); unknown != "" {
				break
			}
		}
		return text, unknown
	}
}

// sections judges each part that follows a line with the prefix start, up to a line with the prefix end.
func sections(start, end string, s shape) shape {
	var known memo // Between two reads, few parts change.
	return func(text string) (string, string) {
		for _, part := range strings.Split("\n"+text, "\n"+start)[1:] {
			part, _, _ = strings.Cut(part, "\n"+end)
			_, part, _ = strings.Cut(part, "\n")
			if !s.isFlawless(&known, []byte(part)) {
				if _, unknown := s(part); unknown != "" {
					return "", unknown
				}
			}
		}
		return text, ""
	}
}

// before judges the part before the first line with the prefix end.
func before(end string, s shape) shape {
	return func(text string) (string, string) {
		part, _, _ := strings.Cut("\n"+text, "\n"+end)
		_, unknown := s(part)
		return text, unknown
	}
}

// prefixed judges the lines to which a script has added a prefix.
func prefixed(prefix string, s shape) shape {
	return func(text string) (string, string) {
		var part strings.Builder
		for line := range strings.Lines(text) {
			if rest, ok := strings.CutPrefix(line, prefix); ok {
				part.WriteString(rest)
			}
		}
		_, unknown := s(part.String())
		return text, unknown
	}
}

// reported is for a script that parses a program's output itself. It prints unknown lines as "unread PROGRAM LINE".
func reported(program string) shape { return prefixed("unread "+program+" ", rows(`^$`)) }

// keywords is the text of a script whose lines start with one of some words, which are separated by spaces.
func keywords(words string) shape { return some(`^(` + strings.ReplaceAll(words, " ", "|") + `)( |$)`) }

// afterFirstLine judges all lines but the first.
func afterFirstLine(s shape) shape {
	return func(text string) (string, string) {
		_, rest, _ := strings.Cut(text, firstContent(text))
		_, unknown := s(rest)
		return text, unknown
	}
}
