package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const commandLimit = 30 * time.Minute

// build is the repository with some files replaced.
type build struct {
	root     string
	files    map[string]string // their new contents
	switches []string          // the names of the mutants that the selector can switch on
}

// sharedBuild compiles as many mutants as possible into one build. It leaves out those that the compiler rejects.
func sharedBuild(ctx context.Context, root string, safeguards []safeguard) (build, error) {
	for {
		b, err := withMutants(root, safeguards)
		if err != nil || len(b.files) == 0 {
			return b, err
		}
		var packages []string
		for file := range b.files {
			packages = append(packages, "./"+path.Dir(file))
		}
		output, err := b.goCommand(ctx, []string{"build", "-o", os.DevNull}, packages...)
		if err == nil {
			return b, nil
		}
		accepted := slices.DeleteFunc(slices.Clone(safeguards), func(s safeguard) bool { return strings.Contains(output, s.name()+":") })
		if len(accepted) == len(safeguards) {
			return b, fmt.Errorf("%w\n%s", err, output)
		}
		safeguards = accepted
	}
}

func withMutants(root string, safeguards []safeguard) (build, error) {
	b := build{root: root, files: map[string]string{}}
	for file, entries := range groupBy(safeguards, func(s safeguard) string { return s.file }) {
		if path.Ext(file) != ".go" {
			continue
		}
		source, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			return b, fmt.Errorf("%s: %w", entries[0].place, err)
		}
		if switched, names := withSwitches(path.Base(file), string(source), entries); len(names) > 0 {
			b.files[file] = switched
			b.switches = append(b.switches, names...)
		}
	}
	return b, nil
}

// without returns a build that always lacks the safeguard. It keeps the other files, whose packages are already compiled.
func (b build) without(s safeguard) (build, error) {
	source, err := s.mutate(b.root)
	files := maps.Clone(b.files)
	files[s.file] = source
	return build{root: b.root, files: files}, err
}

// link writes the test program of a package.
func (b build) link(ctx context.Context, folder, program string) error {
	if output, err := b.goCommand(ctx, []string{"test", "-c", "-vet=off", "-ldflags=-s", "-o", program}, folder); err != nil {
		return fmt.Errorf("%w\n%s", err, output)
	}
	return nil
}

// goCommand runs the go command with the build as its overlay.
func (b build) goCommand(ctx context.Context, args []string, packages ...string) (output string, err error) {
	work, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	overlay, err := b.writeOverlay(work)
	if err != nil {
		return "", err
	}
	output, err = execute(ctx, b.root, nil, "go", slices.Concat(args, []string{"-overlay", overlay}, packages)...)
	if err != nil {
		return output, fmt.Errorf("go %s: %w", args[0], err)
	}
	return output, nil
}

// writeOverlay returns the file for the flag -overlay.
func (b build) writeOverlay(work string) (string, error) {
	copies := map[string]string{}
	for file, source := range b.files {
		copies[file] = filepath.Join(work, fmt.Sprint(len(copies), "-", path.Base(file)))
		if err := os.WriteFile(copies[file], []byte(source), 0o600); err != nil {
			return "", err
		}
	}
	content, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(work, "overlay.json")
	return overlay, os.WriteFile(overlay, content, 0o600)
}

// execute runs a program in a folder, with additional environment variables.
func execute(ctx context.Context, folder string, env []string, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	command := exec.CommandContext(ctx, program, args...)
	command.Dir = folder
	command.Env = append(command.Environ(), env...)
	command.WaitDelay = time.Second
	output, err := command.CombinedOutput()
	return string(output), err
}
