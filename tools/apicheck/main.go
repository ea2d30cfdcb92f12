// Command apicheck compares the Go API of the module in the working directory with that of each release in a list. It
// fails on a difference that the list does not have. `make api` calls it.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"go/types"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/exp/apidiff"
)

const timeLimit = 10 * time.Minute

func main() {
	list := flag.String("releases", "", "the `file` of releases")
	flag.Parse()
	if err := run(*list); err != nil {
		fmt.Fprintln(os.Stderr, "apicheck:", err)
		os.Exit(1)
	}
}

func run(list string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	text, err := os.ReadFile(list)
	if err != nil {
		return err
	}
	releases, err := parseReleases(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w", list, err)
	}
	problems, err := check(ctx, releases)
	if err != nil || len(problems) == 0 {
		return err
	}
	return fmt.Errorf("the Go API differs from what %s says:\n%s\n"+
		"Keep an old form beside the new one, and list what you add. See docs/internals/compatibility.md",
		list, strings.Join(problems, "\n"))
}

func check(ctx context.Context, releases []release) (problems []string, err error) {
	module, err := output(ctx, ".", "go", "list", "-m")
	if err != nil {
		return nil, err
	}
	libraries, err := librariesOf(ctx, ".")
	if err != nil {
		return nil, err
	}
	now, err := load(".", module, libraries)
	if err != nil {
		return nil, err
	}
	for i, r := range releases {
		then, err := loadCommit(ctx, r.commit, module, libraries)
		if err != nil {
			return nil, err
		}
		changes := breaks(then, now)
		if i == len(releases)-1 {
			changes = append(changes, additions(then, now)...)
		}
		if found := r.judge(changes); len(found) > 0 {
			problems = append(problems, "release "+r.commit+"\n  "+strings.Join(found, "\n  "))
		}
	}
	return problems, nil
}

func loadCommit(ctx context.Context, commit, module string, libraries types.Importer) (m *apidiff.Module, err error) {
	work, err := os.MkdirTemp("", "apicheck")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	tree := filepath.Join(work, "tree")
	if err := extract(ctx, commit, tree); err != nil {
		return nil, err
	}
	if err := relocate(tree, ".", module); err != nil {
		return nil, err
	}
	return load(tree, module, libraries)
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
	if _, err := output(ctx, ".", "git", "archive", "-o", dir+".tar", commit, "*.go", "*go.mod", ":!*_test.go"); err != nil {
		return err
	}
	_, err := output(ctx, dir, "tar", "-xf", dir+".tar")
	return err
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
