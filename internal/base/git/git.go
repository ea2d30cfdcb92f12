// Package git runs the git program without prompts and with a deadline. The user's credentials and settings apply.
package git

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/internal/base/capture"
	"github.com/pxrun/pxrun/internal/base/humanize"
)

// Environ turns prompts off, and drops what would point git at another repository.
func Environ(environ []string) []string {
	kept := slices.DeleteFunc(slices.Clone(environ), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains([]string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_OBJECT_DIRECTORY"}, name)
	})
	return append(kept, "GIT_TERMINAL_PROMPT=0", "GIT_ASKPASS=", "SSH_ASKPASS_REQUIRE=never", "GCM_INTERACTIVE=never", "GIT_OPTIONAL_LOCKS=0", "LC_ALL=C")
}

// ErrTimeout is in the error of a command that has exceeded its Timeout.
var ErrTimeout = errors.New("timed out")

// Command says where and how git runs.
type Command struct {
	Dir     string
	Environ []string
	Timeout time.Duration
	Stdin   string
}

// Run returns the standard output of git.
func (c Command) Run(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.Timeout, fmt.Errorf("%w after %s", ErrTimeout, humanize.Span(c.Timeout)))
	defer cancel()
	cmd := exec.CommandContext(ctx, "git", append([]string{"--literal-pathspecs", "-c", "core.hooksPath=/dev/null", "-c", "gc.autoDetach=false"}, args...)...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = c.Dir, c.Environ, 2*time.Second
	if c.Stdin != "" {
		cmd.Stdin = strings.NewReader(c.Stdin)
	}
	// In its own session, ssh has no terminal to ask on, and ends with git. On SIGTERM git removes its lock files.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	out, stderr, err := capture.Run(cmd) // a persistent ssh master may hold the pipes open
	if err == nil {
		return out, nil
	}
	if errors.Is(err, exec.ErrNotFound) {
		return nil, fmt.Errorf("git is not installed on this machine; install it, for example with: apt install git (%w)", exec.ErrNotFound)
	}
	err = cmp.Or(context.Cause(ctx), err)
	if len(stderr) > 0 {
		err = fmt.Errorf("%w: %s", err, Excerpt(string(stderr)))
	}
	return nil, fmt.Errorf("git %s: %w", args[0], err)
}

// Excerpt makes git's output one short line, without the credentials of a URL.
func Excerpt(output string) string {
	output = regexp.MustCompile(`://\S*@`).ReplaceAllString(output, "://")
	return humanize.Shorten(strings.Join(strings.Fields(output), " "), 400)
}
