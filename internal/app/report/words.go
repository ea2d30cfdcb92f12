package report

import (
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
)

// Duration is humanize.Duration.
func Duration(d time.Duration) string { return humanize.Duration(d) }

// Count says a number with its noun: "1 host", "3 hosts".
func Count(n int, noun string) string {
	if n != 1 && strings.HasSuffix(noun, "y") && !strings.HasSuffix(noun, "ey") {
		return fmt.Sprintf("%d %sies", n, strings.TrimSuffix(noun, "y"))
	}
	return humanize.Count(n, noun)
}

// hostList names a few hosts and counts the rest.
func hostList(hosts []string, most int) string { return humanize.Few(hosts, most) }

// hosts is hostList, unless all is to be shown.
func (l Look) hosts(hosts []string, most int) string {
	if l.Whole {
		most = len(hosts)
	}
	return hostList(hosts, most)
}

// eachFor replaces the name of a host in a text about it, so that what is alike on several hosts can be told once.
func eachFor(text, host string) string {
	words := strings.Split(text, " ")
	for i, word := range words {
		if end, ok := strings.CutPrefix(word, host); ok && host != "" && strings.Trim(end, ",;:.") == "" {
			words[i] = "each host" + end
		}
	}
	return strings.Join(words, " ")
}

// headline is a text on one line: of a script, its first line and how many follow.
func headline(text string) string {
	lines := strings.Split(text, "\n")
	switch len(lines) {
	case 1:
		return text
	case 2:
		return lines[0] + " " + strings.TrimSpace(lines[1])
	}
	return fmt.Sprintf("%s %s (and %s)", lines[0], strings.TrimSpace(lines[1]), Count(len(lines)-2, "more line"))
}

// statusWord is a status as people read it.
func statusWord(s event.Status) string {
	if s == event.NotRun {
		return "not run"
	}
	return string(s)
}

func statusRole(s event.Status) role {
	switch s {
	case event.OK:
		return good
	case event.Changed, event.Deferred, event.Cancelled, event.Refused:
		return caution
	case event.Failed, event.Unreachable:
		return bad
	default:
		return dim
	}
}

func (l Look) statusSymbol(s event.Status) string {
	var symbol string
	switch s {
	case event.OK:
		symbol = l.pick("✓", "=")
	case event.Changed:
		symbol = l.pick("✓", "+")
	case event.Failed, event.Unreachable:
		symbol = l.pick("✗", "x")
	case event.Refused:
		symbol = l.pick("⊘", "!")
	case event.Cancelled:
		symbol = l.pick("◌", "!")
	case event.Deferred:
		symbol = "?"
	default:
		symbol = l.pick("·", "-")
	}
	return l.paint(statusRole(s), symbol)
}

// stepName is a task's path without the runbook that it is in, which the heading has said.
func stepName(path, runbook string) string {
	return strings.TrimPrefix(path, runbook+"/")
}

func (l Look) noteMark() string { return l.paint(dim, l.pick("·", "-")) }

func (l Look) label(name string) string { return l.paint(strong, name+":") + " " }

func isDone(s event.Status) bool { return s == event.OK || s == event.Changed }

func (l Look) warningLines(text string) []string {
	return l.beside(l.paint(caution, "!")+" ", plain, text)
}
