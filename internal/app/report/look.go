// Package report tells people and programs what a run does: on a terminal, in plain lines for CI, and as a stable
// stream of JSON objects. Its sinks read the events of engine/event, which are redacted before they come here. The
// package decides nothing and connects to nothing, and it writes only to the writers that it is given.
package report

import (
	"strings"
	"unicode"

	"charm.land/lipgloss/v2"
	"github.com/charmbracelet/x/ansi"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// Look says what the place that a report is written to can show.
type Look struct {
	Color   bool // colours are wanted and understood
	Unicode bool // more than ASCII is understood
	Width   int  // columns; 0 means that lines are never cut
	Whole   bool // no diff, script or list of a plan is shortened
	Summary bool // of a plan, only the warnings and the summary are shown
	Lab     bool // the hosts are those of the lab
	// CommandFlags, if set, gives the flags with which a suggested command finds the site.
	CommandFlags func() string
	// WholeSite, if set, makes the suggested built-in runbooks read the site's files that the command has omitted.
	WholeSite func(text string) string
	// Mask, if set, hides secrets in the texts that a folded plan rearranges.
	Mask func(string) string
	// Place is repeated in a suggested resume.
	Place remedy.Place
}

// role is what a piece of text means. Colours follow from it; meaning never rests on colour alone.
type role int

const (
	plain role = iota
	strong
	dim
	good
	caution
	bad
	accent
)

// style uses the sixteen basic colours only: they are the user's own theme, readable on light and on dark.
func (r role) style() lipgloss.Style {
	s := lipgloss.NewStyle()
	switch r {
	case strong:
		return s.Bold(true)
	case dim:
		return s.Faint(true)
	case good:
		return s.Foreground(lipgloss.Color("2"))
	case caution:
		return s.Foreground(lipgloss.Color("3"))
	case bad:
		return s.Foreground(lipgloss.Color("1")).Bold(true)
	case accent:
		return s.Foreground(lipgloss.Color("6"))
	default:
		return s
	}
}

func (l Look) paint(r role, text string) string {
	if !l.Color || r == plain || text == "" {
		return text
	}
	return r.style().Inline(true).Render(text)
}

// pick returns the first text where more than ASCII is understood, and the second elsewhere.
func (l Look) pick(unicode, ascii string) string {
	if l.Unicode {
		return unicode
	}
	return ascii
}

// fit cuts a text to a number of columns and marks the cut. Width 0 and less cuts nothing.
func (l Look) fit(text string, columns int) string {
	if l.Width == 0 || columns <= 0 || textWidth(text) <= columns {
		return text
	}
	ellipsis := l.pick("…", "...")
	if columns <= len(ellipsis) {
		return cut(text, columns)
	}
	return cut(text, columns-textWidth(ellipsis)) + ellipsis
}

// cut keeps as many characters as fit into a number of columns.
func cut(text string, columns int) string { return ansi.Truncate(text, columns, "") }

// pad fills a text with spaces on the right.
func pad(text string, columns int) string {
	return text + strings.Repeat(" ", max(columns-textWidth(text), 0))
}

// inShellQuotes matches a word in a shell's quotes, with its flag. An apostrophe within a word opens no quote.
const inShellQuotes = `(?:\S*--[a-z-]+ )?(?:\S+=)?(?:'[^']*'\S*)+`

// unbreakable matches a command or a word. A line break would be copied with a command, and a shell would run its parts.
var unbreakable = lazy.Compile(suggest.AnyCommand + `|` + inShellQuotes + `|\S+`)

// wrap breaks a text at spaces. Words and commands that are longer than a line stay whole, and the terminal breaks them.
func wrap(text string, columns int) []string {
	var lines []string
	for paragraph := range strings.SplitSeq(text, "\n") {
		if columns <= 0 || textWidth(paragraph) <= columns || toPaste.MatchString(paragraph) {
			lines = append(lines, paragraph)
			continue
		}
		line, indent := "", leadingSpace(paragraph)
		hang := indent
		if indent != "" {
			hang += "  " // what is indented has a label in front, or belongs to one
		}
		for _, word := range unbreakable.FindAllString(paragraph, -1) {
			switch {
			case line == "":
				line = indent + word
			case textWidth(line)+1+textWidth(word) > columns:
				lines = append(lines, line)
				line = hang + word
			default:
				line += " " + word
			}
		}
		lines = append(lines, line)
	}
	return lines
}

// beside wraps a text from a host to the right of a label.
func (l Look) beside(label string, r role, text string) []string {
	lines, indent := wrap(Clean(text), l.Width-textWidth(label)), pad("", textWidth(label))
	for i, line := range lines {
		lines[i], label = label+l.paint(r, strings.ReplaceAll(line, hard, " ")), indent
	}
	return lines
}

// toPaste matches a refusal's check, and an override with a flag or a map. A line break would be copied with it,
// so it is left to the terminal.
var toPaste = lazy.Compile(`^ +(check: |override: (--|\w+ = \{)|(or )?--arg )`)

// Fold breaks a text at spaces where the terminal's lines end.
func (l Look) Fold(text string) string { return strings.Join(wrap(text, l.Width), "\n") }

// Warning is a warning outside a run. If it has a pxrun command to paste, the terminal breaks its lines.
func (l Look) Warning(text string) string {
	if l.Width <= 0 || strings.Contains(text, ": pxrun ") || strings.Contains(text, "  pxrun ") {
		return "! " + Clean(text)
	}
	return strings.Join(l.beside("! ", plain, text), "\n")
}

// taskTitle names a module and its task: reboot "restart".
func (l Look) taskTitle(module, name string) string {
	return module + ` "` + l.paint(strong, name) + `"`
}

func leadingSpace(text string) string { return text[:len(text)-len(strings.TrimLeft(text, " "))] }

// Clean makes a text from a host safe to show: control characters, which could move the cursor or retitle the
// terminal, are dropped or shown as spaces. Line breaks stay.
func Clean(text string) string {
	if !strings.ContainsFunc(text, unsafe) {
		return text
	}
	text = strings.ReplaceAll(escape.ReplaceAllString(text, ""), "\t", "    ")
	return strings.Map(func(r rune) rune {
		if unsafe(r) {
			return -1
		}
		return r
	}, text)
}

func unsafe(r rune) bool {
	return r != '\n' && (unicode.IsControl(r) || r == '\u2028' || r == '\u2029' || unicode.Is(unicode.Bidi_Control, r))
}

// escape matches a terminal escape sequence, also one that is cut off: CSI, OSC, or two characters.
var escape = lazy.Compile(`(?s)\x1b(\[[^@-~]*[@-~]?|\].*?(\a|\x1b\\|$)|.?)`)

// Title is a heading with the mark of a status in front.
func (l Look) Title(text string, s event.Status) string {
	return l.statusSymbol(s) + " " + l.paint(strong, text)
}

// textWidth is the number of columns that a text takes. Tables measure thousands of cells, nearly all of them plain ASCII.
func textWidth(text string) int {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return lipgloss.Width(text)
		}
	}
	return len(text)
}
