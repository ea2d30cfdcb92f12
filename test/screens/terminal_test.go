package screens_test

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/charmbracelet/x/ansi"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the expected screens")

const (
	columns = 80
	lines   = 24
)

// terminal holds the text that a person can see or scroll back to.
type terminal struct {
	mu   sync.Mutex
	text string
}

// eraseLines is how the live display removes its previous frame.
var eraseLines = regexp.MustCompile(`^\x1b\[(\d+)A\r\x1b\[J`)

func (t *terminal) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if match := eraseLines.FindSubmatch(p); match != nil {
		count, _ := strconv.Atoi(string(match[1]))
		for range count {
			t.text = t.text[:strings.LastIndexByte(strings.TrimSuffix(t.text, "\n"), '\n')+1]
		}
	}
	t.text += strings.ReplaceAll(ansi.Strip(string(p)), "\r", "")
	return len(p), nil
}

func (t *terminal) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text
}

// screen is the output of a command, or a part of that output.
type screen struct {
	site *site
	text string
}

// from drops everything above the last line that matches a pattern. Use it for the end of a run: the lines of hosts
// that work in parallel have no fixed order.
func (s screen) from(pattern string) screen {
	s.site.t.Helper()
	matches := regexp.MustCompile("(?m)"+pattern).FindAllStringIndex(s.text, -1)
	require.NotEmpty(s.site.t, matches, "no line matches %s:\n%s", pattern, s.text)
	start := strings.LastIndexByte(s.text[:matches[len(matches)-1][0]], '\n') + 1
	return screen{s.site, s.text[start:]}
}

// before drops a text, and everything below it.
func (s screen) before(text string) screen {
	s.text, _, _ = strings.Cut(s.text, text)
	return s
}

// expect compares the screen with testdata/NAME.golden, and checks that it fits the terminal.
func (s screen) expect(name string) {
	s.site.t.Helper()
	s.expectLong(name)
	assert.LessOrEqual(s.site.t, s.height(), lines, "%s does not fit the terminal:\n%s", name, s.text)
}

func (s screen) height() int { return strings.Count(ansi.Hardwrap(s.text, columns, true), "\n") }

// expectLong is expect for output that may scroll.
func (s screen) expectLong(name string) {
	t := s.site.t
	t.Helper()
	file := filepath.Join(s.site.testdata, name+".golden")
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(s.normalized()), 0o644))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err, "run: make expected")
	assert.Equal(t, string(want), s.normalized(), "if the change to %s is intended, run: make expected", name)
}

var (
	// measuredTime matches durations and clocks. Even in simulated time, they depend on the order of goroutines.
	measuredTime = regexp.MustCompile(`[ (](\d+h\d\dm|\d+m\d\ds|\d+(\.\d+)?m?s|\d+(:\d\d)+)\b`)
	digit        = regexp.MustCompile(`\d`)
	possibleID   = regexp.MustCompile(`\b[0-9A-Z]{6,26}\b`)
)

// normalized masks what differs between test runs: the folder, run IDs and measured times.
func (s screen) normalized() string {
	text := strings.ReplaceAll(s.text, s.site.home, shownHome)
	ids := strings.Join(s.site.runIDs(), " ")
	text = possibleID.ReplaceAllStringFunc(text, func(word string) string {
		if strings.Contains(ids, word) {
			return strings.Repeat("X", len(word))
		}
		return word
	})
	return measuredTime.ReplaceAllStringFunc(text, func(time string) string { return digit.ReplaceAllString(time, "#") })
}
