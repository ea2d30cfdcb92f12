// Command apicheck compares the Go API of the module in the working directory with that of a release. It fails on an
// incompatible change that is not in the list of accepted ones. `make api` calls it.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const timeLimit = 10 * time.Minute

func main() {
	apidiff := flag.String("apidiff", "apidiff", "the `program` golang.org/x/exp/cmd/apidiff")
	release := flag.String("release", "", "the `commit` to compare with")
	accepted := flag.String("accepted", "", "the `file` of accepted changes")
	flag.Parse()
	if err := run(*apidiff, *release, *accepted); err != nil {
		fmt.Fprintln(os.Stderr, "apicheck:", err)
		os.Exit(1)
	}
}

func run(apidiff, release, acceptedFile string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	accepted, err := os.ReadFile(acceptedFile)
	if err != nil {
		return fmt.Errorf("read the accepted changes: %w", err)
	}
	work, err := os.MkdirTemp("", "apicheck")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	changes, err := compare(ctx, apidiff, release, work)
	if err != nil {
		return err
	}
	if problems := judge(changes, string(accepted)); len(problems) > 0 {
		return fmt.Errorf("the Go API differs from that of %s:\n  %s\nKeep the old form beside the new one. "+
			"If that is impossible, update %s and the table under \"Go API\" in CONTRIBUTING.md",
			release, strings.Join(problems, "\n  "), acceptedFile)
	}
	return nil
}

// compare returns the incompatible changes since a release that code outside the module can see.
func compare(ctx context.Context, apidiff, release, work string) ([]string, error) {
	tree, exports := filepath.Join(work, "tree"), filepath.Join(work, "release.api")
	if err := extract(ctx, release, tree); err != nil {
		return nil, err
	}
	module, err := output(ctx, tree, "go", "list", "-m")
	if err != nil {
		return nil, err
	}
	if err := relocate(tree, ".", module); err != nil {
		return nil, err
	}
	if err := stripTree(ctx, tree); err != nil {
		return nil, err
	}
	exposed, err := exposedTypes(ctx, tree, module)
	if err != nil {
		return nil, err
	}
	if _, err := output(ctx, tree, apidiff, "-m", "-w", exports, module); err != nil {
		return nil, err
	}
	report, err := output(ctx, ".", apidiff, "-m", "-incompatible", "-allow-internal", exports, module)
	return visible(report, module, exposed), err
}

// extract writes the files of a commit to a new folder.
func extract(ctx context.Context, commit, dir string) error {
	if _, err := output(ctx, ".", "git", "rev-parse", "--verify", commit+"^{commit}"); err != nil {
		return fmt.Errorf("the release %q is not in this copy's history, so the Go API cannot be compared with it. "+
			"In a shallow clone, run: git fetch --unshallow\n%w", commit, err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if _, err := output(ctx, ".", "git", "archive", "-o", dir+".tar", commit); err != nil {
		return err
	}
	_, err := output(ctx, dir, "tar", "-xf", dir+".tar")
	return err
}

// judge lists the changes that are not accepted, and the accepted ones that no longer occur.
func judge(changes []string, list string) (problems []string) {
	var accepted []string
	for line := range strings.Lines(list) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			accepted = append(accepted, line)
		}
	}
	for _, change := range changes {
		if !slices.Contains(accepted, change) {
			problems = append(problems, change)
		}
	}
	for _, change := range accepted {
		if !slices.Contains(changes, change) {
			problems = append(problems, "accepted, but not found: "+change)
		}
	}
	return problems
}

func output(ctx context.Context, dir, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}
