// Command picture draws the README's picture. It reads what `pxrun demo` wrote to a terminal, and writes an SVG of the
// screen while the second node is upgraded: the command, the plan's summary, and all lines from the first node on.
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
	if !strings.Contains(string(output), "The lab confirms") {
		return errors.New("the demo did not end well; run pxrun demo to see why")
	}
	lines, err := excerpt(screenAt(string(output), secondUpgrade))
	if err != nil {
		return err
	}
	picture, err := draw(lines)
	if err != nil {
		return err
	}
	return os.WriteFile(args[0], []byte(picture), 0o644) //nolint:gosec // a picture, in the caller's own file
}

// secondUpgrade is the progress at the moment of the picture.
var secondUpgrade = regexp.MustCompile(`1/3  nodes done.*\n  \S+  packages  upgrade `)

// redraw is how pxrun takes its progress lines off the screen: so many lines up, and erase from there.
var redraw = regexp.MustCompile(`\x1b\[(\d+)A\x1b\[J`)

// screenAt replays a terminal's output, and returns its lines at the last moment at which they matched.
func screenAt(output string, moment *regexp.Regexp) (found []string) {
	output = strings.ReplaceAll(output, "\r", "")
	var screen []string
	from := 0
	for _, at := range redraw.FindAllStringSubmatchIndex(output, -1) {
		screen = slices.AppendSeq(screen, strings.Lines(output[from:at[0]]))
		if moment.MatchString(ansi.Strip(strings.Join(screen, ""))) {
			found = slices.Clone(screen)
		}
		up, _ := strconv.Atoi(output[at[2]:at[3]]) // digits
		screen, from = screen[:max(0, len(screen)-up)], at[1]
	}
	return found
}

// gap marks where lines are left out.
const gap = "\x1b[2m⋮\x1b[m"

// excerpt picks the parts of the screen that the picture shows.
func excerpt(screen []string) ([]string, error) {
	find := func(start string) int {
		return slices.IndexFunc(screen, func(line string) bool { return strings.HasPrefix(ansi.Strip(line), start) })
	}
	marks := []int{find("$ "), find("  What happens"), find("Apply "), find("▸ ")}
	if marks[0] < 0 || !slices.IsSorted(marks) {
		return nil, errors.New("the output has no command, plan and upgrade of a second node, in this order")
	}
	command, summary, apply, nodes := marks[0], marks[1], marks[2], marks[3]
	return slices.Concat([]string{screen[command], gap}, screen[summary:apply-1], []string{gap}, screen[nodes:]), nil
}
