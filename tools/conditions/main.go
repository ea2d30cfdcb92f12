// Command conditions refuses two dense forms of conditions: on the lines that have changed since a commit, and in the
// whole of the files that are named. `make lint` calls it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"go/parser"
	"go/token"
	"maps"
	"math"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

func main() {
	since := flag.String("since", "HEAD", "the `commit` whose lines are left alone")
	flag.Parse()
	if err := run(*since, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// span is a range of lines, with both ends.
type span struct{ first, last int }

func run(since string, whole []string) error {
	diff, err := git("diff", "--unified=0", "--no-prefix", "--no-color", "--no-ext-diff", "--find-renames", since, "--", "*.go")
	if err != nil {
		return err
	}
	untracked, err := git("ls-files", "--others", "--exclude-standard", "*.go")
	if err != nil {
		return err
	}
	changed := changedLines(diff)
	for _, name := range append(whole, strings.Fields(untracked)...) {
		changed[name] = []span{{1, math.MaxInt}}
	}
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		problems = append(problems, check(name, nil, changed[name]))
	}
	return errors.Join(problems...)
}

// check reads the file itself if text is nil.
func check(name string, text any, changed []span) error {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	var problems []error
	for _, f := range judge(file) {
		from, to := positions.Position(f.from), positions.Position(f.to)
		if slices.ContainsFunc(changed, func(s span) bool { return s.first <= to.Line && from.Line <= s.last }) {
			problems = append(problems, fmt.Errorf("%s: %s", from, f.text))
		}
	}
	return errors.Join(problems...)
}

var diffHead = regexp.MustCompile(`(?m)^\+\+\+ (\S+\.go)$|^@@ \S+ \+(\d+)(?:,(\d+))? @@`)

func changedLines(diff string) map[string][]span {
	changed := map[string][]span{}
	name := ""
	for _, m := range diffHead.FindAllStringSubmatch(diff, -1) {
		first, _ := strconv.Atoi(m[2])
		count, _ := strconv.Atoi(m[3]) // a single line has none
		switch {
		case m[1] != "":
			name = m[1]
		case m[3] != "0":
			changed[name] = append(changed[name], span{first, first + max(count, 1) - 1})
		}
	}
	return changed
}

func git(args ...string) (string, error) {
	// CI runs this at the lowest priority, where git can take many minutes.
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", strings.Join(args, " "), err)
	}
	return string(out), nil
}
