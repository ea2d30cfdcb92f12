package sshx

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

func timeoutOf(c transport.Command) time.Duration {
	if c.Timeout > 0 {
		return c.Timeout
	}
	return transport.DefaultTimeout
}

// limit starts the time limit of a command.
func limit(ctx context.Context, c transport.Command) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, timeoutOf(c))
}

// runLimit is the limit of a command that was sent; call is the limit under which it waited for that. A read has what is
// left of it. A change gets its full time: it must not be killed half done because it had to wait.
func runLimit(ctx, call context.Context, c transport.Command) (context.Context, context.CancelFunc) {
	if c.Mutates {
		return limit(ctx, c)
	}
	return call, func() {}
}

// killed is the error of a command that was stopped: by its caller's ctx, or else by its limit.
func (l *link) killed(ctx context.Context, c transport.Command, lastError string) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return &transport.TimeoutError{Host: l.name, Command: c.String(), After: timeoutOf(c), LastError: lastError}
}

// unsent explains a limit that ran out before its command was sent. Other errors pass.
func (c *conn) unsent(ctx context.Context, command transport.Command, phase string, err error) error {
	if err != context.DeadlineExceeded || ctx.Err() != nil { //nolint:errorlint // a wrapped deadline has its explanation
		return err
	}
	hint := "check whether the host is up and its SSH server responds"
	if phase != phaseConnect {
		hint = "the host is overloaded or hangs, or long commands occupy all sessions: increase the \"sessions\" setting in the host's ssh block"
	}
	cause := fmt.Errorf("%w (%s)", errSlow, humanize.Span(timeoutOf(command)))
	return &transport.UnreachableError{Host: hostName(c.host), Phase: phase, Cause: cause, Hint: hint}
}
