// Command mutants removes each listed safeguard in turn, and wants a test to fail. It changes no
// file: the compiler gets an overlay. `make mutants` calls it.
//
//	go run ./tools/mutants [-only TEXT] [TOPIC...]
//
// A topic is a file in tools/mutants/safeguards. Blank lines separate its entries:
//
//	# What the safeguard prevents, in one sentence.
//	file internal/pve/lease/lease.go
//	test TestOfTheSamePackage
//	- text that occurs once in the file, within one line
//	+ what replaces it
//
// A test of another package follows its folder: `test test/rolling TestName`.
//
// The mutants within Go functions are compiled together, and an environment variable selects one for each run of a test.
// Any other mutant, such as one of a constant or a script, needs a build of its own, which takes much longer.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
)

func main() {
	only := flag.String("only", "", "take only the entries with this `text` in their sentence, file or test")
	flag.Parse()
	if err := run(*only, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(only string, topics []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	safeguards, err := load(".", topics)
	if err != nil {
		return err
	}
	safeguards = slices.DeleteFunc(safeguards, func(s safeguard) bool {
		return !strings.Contains(s.prevents+"\n"+s.file+"\n"+s.test, only)
	})
	if len(safeguards) == 0 {
		return fmt.Errorf("no entry in %s is selected", listFolder)
	}
	shared, err := sharedBuild(ctx, ".", safeguards)
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "%d mutants, of which %d need a build of their own\n", len(safeguards), len(safeguards)-len(shared.switches))
	return tryAll(ctx, shared, safeguards, os.Stdout)
}
