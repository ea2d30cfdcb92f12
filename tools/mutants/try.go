package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sourcegraph/conc/pool"
)

// testLimit is wide enough for a busy machine.
const testLimit = 20 * time.Minute

// tryAll reports on each safeguard, and fails unless all mutants are caught.
func tryAll(ctx context.Context, shared build, safeguards []safeguard, out io.Writer) error {
	var reporting sync.Mutex
	var survived, broken int
	report := func(s safeguard, caught bool, err error) {
		reporting.Lock()
		defer reporting.Unlock()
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
	// Each processor takes a package. The largest go first, so that none is left to run alone.
	packages := slices.SortedFunc(maps.Values(groupBy(safeguards, safeguard.folder)), func(a, b []safeguard) int {
		return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a[0].folder(), b[0].folder()))
	})
	trials := pool.New().WithErrors().WithMaxGoroutines(runtime.GOMAXPROCS(0))
	for _, entries := range packages {
		trials.Go(func() error { return tryPackage(ctx, shared, entries, report) })
	}
	if err := cmp.Or(trials.Wait(), ctx.Err()); err != nil {
		return err
	}
	fmt.Fprintf(out, "%d of %d caught\n", len(safeguards)-survived-broken, len(safeguards))
	if survived+broken > 0 {
		return fmt.Errorf("%d survived, and %d could not be tried", survived, broken)
	}
	return nil
}

// tryPackage reports on safeguards whose tests are in one package. Each test must first pass with all safeguards in place.
func tryPackage(ctx context.Context, shared build, safeguards []safeguard, report func(safeguard, bool, error)) (err error) {
	work, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	program := filepath.Join(work, "shared.test")
	unlinked := shared.link(ctx, safeguards[0].folder(), program)
	baselines := map[string]result{} // by test
	for _, s := range safeguards {
		if unlinked != nil {
			report(s, false, unlinked)
			continue
		}
		baseline, known := baselines[s.test]
		if !known {
			baseline = runTest(ctx, shared.root, program, s, "")
			baselines[s.test] = baseline
		}
		if baseline.verdict != "PASS" {
			report(s, false, fmt.Errorf("%s is missing, skipped or failing with the safeguard in place\n%s", s.test, baseline.log))
			continue
		}
		caught, err := try(ctx, shared, program, s)
		report(s, caught, err)
	}
	return nil
}

// try reports whether the test fails without the safeguard. Only the test's own verdict counts: its program also fails when it crashes.
func try(ctx context.Context, shared build, program string, s safeguard) (caught bool, err error) {
	if !slices.Contains(shared.switches, s.name()) {
		own, err := shared.without(s)
		if err != nil {
			return false, err
		}
		program = filepath.Join(filepath.Dir(program), "own.test")
		if err := own.link(ctx, s.folder(), program); err != nil {
			return false, fmt.Errorf("the mutant does not compile: %w", err)
		}
	}
	mutated := runTest(ctx, shared.root, program, s, s.name())
	switch mutated.verdict {
	case "FAIL":
		return true, nil
	case "PASS":
		return false, nil
	default:
		return false, fmt.Errorf("%s does not run to its end\n%s", s.test, mutated.log)
	}
}

// result is that of one run of a test.
type result struct {
	verdict string // PASS, FAIL or SKIP; "" if the test has not ended
	log     string
}

// runTest runs the test of a safeguard as `make test` does: on one thread, because a second one costs a lab much processor time.
func runTest(ctx context.Context, root, program string, s safeguard, mutant string) result {
	const mark = "\x16" // With -test.v=test2json, it begins the lines of package testing.
	name := regexp.QuoteMeta(s.test)
	output, err := execute(ctx, filepath.Join(root, s.folder()), []string{"GOMAXPROCS=1", selector + "=" + mutant}, program,
		"-test.v=test2json", "-test.short", "-test.failfast", "-test.parallel=8", "-test.timeout="+testLimit.String(),
		"-test.run=^"+strings.ReplaceAll(name, "/", "$/^")+"$")
	found := result{log: strings.ReplaceAll(output, mark, "")}
	if match := regexp.MustCompile(mark + `\s*--- (PASS|FAIL|SKIP): ` + name + " ").FindStringSubmatch(output); match != nil {
		found.verdict = match[1]
	}
	if err != nil {
		found.log += err.Error()
	}
	return found
}
