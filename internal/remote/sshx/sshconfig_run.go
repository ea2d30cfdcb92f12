package sshx

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/pxrun/pxrun/internal/base/capture"
)

const (
	// configTimeout bounds one ssh -G or Match exec. Such a command may wait for a single sign-on.
	configTimeout = time.Minute
	// configProcesses is how many of them run at once.
	configProcesses = 8
)

// askSSH runs ssh -G, which prints the configuration for a destination without connecting to it.
func (c *clientConfig) askSSH(ctx context.Context, q query) (dump, error) {
	args := []string{"-G", "-T"}
	if c.cfg.SSHConfigPath != filepath.Join(localAccount().home, ".ssh", "config") || c.cfg.SystemDir != SystemDir {
		// ssh finds ~ in the user database, pxrun in $HOME. -F takes one file and turns the system's off.
		path, err := writeIncludes(c.paths)
		if err != nil {
			return nil, err
		}
		defer func() { _ = os.Remove(path) }()
		args = append(args, "-F", path)
	}
	if q.user != "" {
		args = append(args, "-l", q.user)
	}
	if q.port != "" {
		args = append(args, "-p", q.port)
	}
	out, err := c.run(ctx, c.cfg.SSHProgram, append(args, "--", q.name)...)
	if err != nil {
		return nil, err
	}
	return parseDump(out)
}

// writeIncludes writes a temporary configuration that includes other files.
func writeIncludes(paths []string) (string, error) {
	var text bytes.Buffer
	for _, path := range paths {
		fmt.Fprintf(&text, "Include %q\n", path)
	}
	return writeTemporary(text.Bytes())
}

// writeTemporary writes a file that the caller removes.
func writeTemporary(data []byte) (string, error) {
	f, err := os.CreateTemp("", "pxrun-ssh-")
	if err != nil {
		return "", err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}

// matchExec runs the command of a Match exec.
func (c *clientConfig) matchExec(ctx context.Context, line directive, command string) (bool, error) {
	if err := line.mayRun(); err != nil {
		return false, err
	}
	_, err := c.run(ctx, userShell(c.cfg.Environ), "-c", command)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("%s: Match exec: %w", line.place, err)
	}
	return true, nil
}

// run returns the output of a local program, also of one that fails.
func (c *clientConfig) run(ctx context.Context, program string, args ...string) (string, error) {
	select {
	case c.processes <- struct{}{}:
		defer func() { <-c.processes }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	ctx, cancel := context.WithTimeoutCause(ctx, configTimeout, fmt.Errorf("%w (%s)", errSlow, configTimeout))
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = c.cfg.Environ
	stdout, stderr, err := capture.Run(cmd) // Match exec may leave a daemon that holds the pipes
	switch {
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case err != nil:
		return string(stdout), fmt.Errorf("%w: %s", err, lastLines(string(bytes.ReplaceAll(stderr, []byte("\r"), nil)), 2))
	}
	return string(stdout), nil
}

// userShell is the shell in which ssh runs the commands of its configuration.
func userShell(environ []string) string { return cmp.Or(getenv(environ, "SHELL"), "/bin/sh") }
