// Command picture draws the README's picture. It reads what `pxrun demo` wrote to a terminal, and writes an SVG of the
// run: the command, the plan's summary, one node in full and the others by their results, and the run's result.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/charmbracelet/x/ansi"
)

func main() {
	if err := run(os.Args[1:], os.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, "picture:", err)
		os.Exit(1)
	}
}

func run(args []string, terminal io.Reader) error {
	if len(args) != 1 {
		return errors.New("usage: picture FILE.svg < OUTPUT")
	}
	output, err := io.ReadAll(terminal)
	if err != nil {
		return err
	}
	lines, err := excerpt(replay(string(output)))
	if err != nil {
		return err
	}
	picture, err := draw(lines)
	if err != nil {
		return err
	}
	return os.WriteFile(args[0], []byte(picture), 0o644) //nolint:gosec // a picture, in the caller's own file
}

// redraw is how pxrun takes its progress lines off the screen: so many lines up, and erase from there.
var redraw = regexp.MustCompile(`\x1b\[(\d+)A\x1b\[J`)

// replay returns the lines that a terminal's output leaves on it.
func replay(output string) (screen []string) {
	output = strings.ReplaceAll(output, "\r", "")
	from := 0
	for _, at := range redraw.FindAllStringSubmatchIndex(output, -1) {
		screen = slices.AppendSeq(screen, strings.Lines(output[from:at[0]]))
		up, _ := strconv.Atoi(output[at[2]:at[3]]) // digits
		screen, from = screen[:max(0, len(screen)-up)], at[1]
	}
	return slices.AppendSeq(screen, strings.Lines(output[from:]))
}

// gap marks where lines are left out.
const gap = "\x1b[2m⋮\x1b[m"

// parts are what the picture shows, in this order, in a screen without styles.
var parts = []*regexp.Regexp{
	regexp.MustCompile(`(?m)^\$ .*\n`),
	regexp.MustCompile(`(?m)^(Proxmox VE .*\n(.+\n)*\n)?  How long.*\n(  What .+\n)*`), // the rollback command names a temporary folder
	regexp.MustCompile(`(?m)^▸ (.*\n)+?✓ .*\n`),                                        // the first node
	regexp.MustCompile(`(?m)^✓ pve\d .*\n`),
	regexp.MustCompile(`(?m)^✓ pve\d .*\n`),
	regexp.MustCompile(`(?m)^Done\..*\n(.+\n)*`),
}

// excerpt picks the parts of the screen that the picture shows.
func excerpt(screen []string) (lines []string, err error) {
	for _, part := range parts {
		plain := ansi.Strip(strings.Join(screen, ""))
		at := part.FindStringIndex(plain)
		if at == nil {
			return nil, fmt.Errorf("the output lacks %s; run pxrun demo to see why", part)
		}
		from, to := strings.Count(plain[:at[0]], "\n"), strings.Count(plain[:at[1]], "\n")
		if from > 0 && lines != nil {
			lines = append(lines, gap)
		}
		lines, screen = append(lines, screen[from:to]...), screen[to:]
	}
	return lines, nil
}
