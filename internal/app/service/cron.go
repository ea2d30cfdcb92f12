package service

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"strings"

	"al.essio.dev/pkg/shellescape"
)

// cronEscapes protect a shell command from cron, for which % ends the command and a backslash escapes % and itself. Backslashes
// occur only inside single quotes, where two more quotes change nothing.
var cronEscapes = strings.NewReplacer(`%`, `\%`, `\`, `\''`)

// CronLine is the line for the user's crontab. Output goes to syslog, since cron would mail it every minute.
func (s Spec) CronLine() string {
	return "* * * * * " + cronEscapes.Replace(shellescape.QuoteCommand(s.tick())) + " 2>&1 | logger -t pxrun"
}

// RunAsCron runs "pxrun schedule WORDS" in the environment of a cron job, and returns its exit code.
func RunAsCron(ctx context.Context, s Spec, words []string, stdout, stderr io.Writer) (int, error) {
	cmd, err := s.User.command(ctx, s.command(words...)...)
	if err != nil {
		return 0, err
	}
	cmd.Stdout, cmd.Stderr = stdout, stderr
	err = cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return exit.ExitCode(), nil
	}
	return 0, err
}
