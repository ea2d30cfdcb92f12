package report

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// Tested is one test that has been run.
type Tested struct {
	File string
	Line int
	Name string
	Took time.Duration
	// Failure says why it failed, with the place; "" if it did not.
	Failure string
	// Output is what its last run of pxrun printed, Log what it printed itself.
	Output, Log string
	// NotTried has lines on what its labs have not tried, or have only assumed.
	NotTried string
}

// Tests are those of a whole run, in the order of their files.
type Tests []Tested

// Failed is how many have failed.
func (t Tests) Failed() int {
	n := 0
	for _, one := range t {
		if one.Failure != "" {
			n++
		}
	}
	return n
}

// testTail is how many lines of output a failure shows.
const testTail = 40

// tail are the last lines of a text.
func tail(text string) string {
	text = strings.TrimRight(Clean(text), "\n")
	lines := strings.Split(text, "\n")
	if len(lines) <= testTail {
		return text
	}
	return fmt.Sprintf("(%d lines above)\n%s", len(lines)-testTail, strings.Join(lines[len(lines)-testTail:], "\n"))
}

// WriteTest tells of one test: a line, and below it why it failed. With log also what it printed is shown if it did not.
func (l Look) WriteTest(w io.Writer, t Tested, log bool) error {
	var b strings.Builder
	mark := l.paint(good, "ok  ")
	if t.Failure != "" {
		mark = l.paint(bad, "FAIL")
	}
	fmt.Fprintf(&b, "%s  %s: %s  %s\n", mark, t.File, Clean(t.Name), l.paint(dim, Duration(t.Took)))
	part := func(title, text string) {
		if text == "" {
			return
		}
		if title != "" {
			fmt.Fprintf(&b, "      %s\n", l.paint(dim, title))
		}
		for line := range strings.Lines(text) {
			b.WriteString("      " + strings.TrimRight(line, "\n") + "\n")
		}
	}
	if t.Failure != "" {
		part("", Clean(t.Failure))
		part("The last run printed:", tail(t.Output))
	}
	part("", Clean(t.NotTried))
	if t.Failure != "" || log {
		part("The test printed:", tail(t.Log))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// WriteTestSummary is the last line.
func (l Look) WriteTestSummary(w io.Writer, all Tests, took time.Duration) error {
	text := l.paint(good, Count(len(all), "test")+" passed")
	if failed := all.Failed(); failed > 0 {
		text = l.paint(bad, fmt.Sprintf("%d of %s failed", failed, Count(len(all), "test")))
	}
	_, err := fmt.Fprintf(w, "\n%s in %s\n", text, Duration(took))
	return err
}
