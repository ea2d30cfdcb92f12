package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/sourcegraph/conc/stream"
)

const (
	testLimit    = 5 * time.Minute
	commandLimit = 30 * time.Minute // includes compiling
	// Most of the time goes to compiling the project's packages, so they are not optimized.
	unoptimized = "-gcflags=./...=-N -l -dwarf=false"
)

// tryAll reports on each safeguard, and fails unless all mutants are caught.
func tryAll(ctx context.Context, root string, safeguards []safeguard, out io.Writer) error {
	baselines := lazyBaselines(ctx, root, safeguards)
	var survived, broken int
	report := func(s safeguard, caught bool, err error) {
		switch {
		case ctx.Err() != nil: // an interrupted test has no verdict
		case err != nil:
			broken++
			fmt.Fprintf(out, "ERROR     %s\n  %s: %v\n", s.prevents, s.place, err)
		case caught:
			fmt.Fprintf(out, "caught    %s\n", s.prevents)
		default:
			survived++
			fmt.Fprintf(out, "SURVIVED  %s\n  %s: %s passes without it\n", s.prevents, s.place, s.test)
		}
	}
	// Compiling and linking one mutant is mostly serial work, so each processor gets its own. The stream reports in the list's order.
	trials := stream.New().WithMaxGoroutines(runtime.GOMAXPROCS(0))
	for _, s := range safeguards {
		trials.Go(func() stream.Callback {
			caught, err := try(ctx, root, s, baselines[s.folder()]())
			return func() { report(s, caught, err) }
		})
	}
	trials.Wait()
	if err := ctx.Err(); err != nil {
		return err
	}
	fmt.Fprintf(out, "%d of %d caught\n", len(safeguards)-survived-broken, len(safeguards))
	if survived+broken > 0 {
		return fmt.Errorf("%d survived, and %d could not be tried", survived, broken)
	}
	return nil
}

// lazyBaselines returns a function for each package that runs its listed tests once, with all safeguards in place.
func lazyBaselines(ctx context.Context, root string, safeguards []safeguard) map[string]func() results {
	tests := map[string][]string{}
	for _, s := range safeguards {
		tests[s.folder()] = append(tests[s.folder()], s.test)
	}
	baselines := map[string]func() results{}
	for folder, names := range tests {
		baselines[folder] = sync.OnceValue(func() results { return goTest(ctx, root, folder, names) })
	}
	return baselines
}

// try reports whether the test fails without the safeguard. Only the test's own verdict counts: `go test` also fails
// when it cannot compile.
func try(ctx context.Context, root string, s safeguard, baseline results) (caught bool, err error) {
	if baseline.verdicts[s.test] != "pass" {
		return false, fmt.Errorf("%s is missing, skipped or failing with the safeguard in place\n%s", s.test, baseline.log)
	}
	work, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	overlay, err := writeOverlay(root, work, s)
	if err != nil {
		return false, err
	}
	mutated := goTest(ctx, root, s.folder(), []string{s.test}, "-overlay", overlay, "-failfast")
	switch mutated.verdicts[s.test] {
	case "fail":
		return true, nil
	case "pass":
		return false, nil
	default:
		return false, fmt.Errorf("the mutant does not compile, or %s does not run to its end\n%s", s.test, mutated.log)
	}
}

// writeOverlay returns the file for the flag -overlay.
func writeOverlay(root, work string, s safeguard) (string, error) {
	source, err := s.mutate(root)
	if err != nil {
		return "", err
	}
	mutant := filepath.Join(work, filepath.Base(s.file))
	if err := os.WriteFile(mutant, []byte(source), 0o600); err != nil {
		return "", err
	}
	content, err := json.Marshal(map[string]any{"Replace": map[string]string{s.file: mutant}})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(work, "overlay.json")
	return overlay, os.WriteFile(overlay, content, 0o600)
}

// results are those of one `go test`.
type results struct {
	verdicts map[string]string // pass, fail or skip, for each test that ended
	log      string
}

func goTest(ctx context.Context, root, folder string, tests []string, flags ...string) results {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	var patterns []string
	for _, test := range tests {
		patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^")+"$")
	}
	args := []string{"test", "-json", "-vet=off", unoptimized, "-short", "-timeout", testLimit.String()}
	args = append(args, flags...)
	args = append(args, "-run", strings.Join(patterns, "|"), folder)
	command := exec.CommandContext(ctx, "go", args...)
	command.Dir = root
	command.WaitDelay = time.Second
	output, err := command.CombinedOutput()
	found := readEvents(output)
	if err != nil {
		found.log += "go test: " + err.Error()
	}
	return found
}

func readEvents(output []byte) results {
	verdicts := map[string]string{}
	var log strings.Builder
	for line := range bytes.Lines(output) {
		var event struct{ Action, Test, Output string }
		if json.Unmarshal(line, &event) != nil {
			log.Write(line) // the go command's own complaint
			continue
		}
		log.WriteString(event.Output)
		switch event.Action {
		case "pass", "fail", "skip":
			verdicts[event.Test] = event.Action
		}
	}
	return results{verdicts: verdicts, log: log.String()}
}
