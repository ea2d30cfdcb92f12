package sshx

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/remote/installing"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file keeps the promises of transport.Command.Sheltered (ADR 96).

const (
	// lookLimit bounds the look at a host's processes that precedes a kill.
	lookLimit = 5 * time.Second
	// installationLimit is the least that a command waits for an earlier installation, and installationPause how often it looks.
	installationLimit = time.Hour
	installationPause = time.Second
)

// relay passes output on. When nobody reads it any more, it takes the rest, so that the writer meets no closed pipe. That
// has a limit, for commands that print without end. The last command keeps the shell, and so its name, in the process table.
const relay = "/bin/sh -c 'cat || timeout 21600 cat >/dev/null; :' " + installing.RelayName + " 2>/dev/null"

// through pipes both streams of shell text through a filter each.
func through(filter, text string) string {
	return fmt.Sprintf("{ { %[2]s; } 2>&1 >&3 3>&- | { %[1]s; } >&2 3>&-; } 3>&1 | { %[1]s; }", filter, text)
}

// startRelays runs some lines of a shared shell behind relays. A new shell then reads all later lines behind the same relays, so
// those cost no further process. Shells read ahead, so no later line may be sent before these have ended.
// The shell does not wait for the relays: a daemon that a command has started may keep them for good.
func startRelays(lines string) string {
	return through("{ "+relay+" <&4 4<&- & } 4<&0", lines+"exec /bin/sh") + ";exit\n"
}

// shelterLines wraps the lines of a batch that has a sheltered command. Until the link is settled, a check for package
// managers precedes the lines in the same round trip. If that check succeeds, the shell skips the lines.
// It then only runs frameEnds. The caller passes the check, which may be nil, to awaitShelter.
func (s *shell) shelterLines(lines []byte, frameEnds string, startsRelays bool) (text []byte, check *call) {
	s.sheltered = true
	if startsRelays {
		lines = []byte(startRelays(string(lines)))
	}
	if s.link.settled.Load() {
		return lines, nil
	}
	checked := newMarker()
	check = newCall(checked, transport.Command{})
	s.push(check)
	return fmt.Appendf(nil, "if %s;then __pxrun %[2]s%[3]s;else __pxrun %[2]s;%[4]sfi\n",
		installing.AnyCandidate(), checked, frameEnds, lines), check
}

// awaitShelter reports whether the shell runs the lines of shelterLines. last is the call of their last command.
func (s *shell) awaitShelter(ctx, limited context.Context, check, last *call, c transport.Command) (runs bool, err error) {
	if check != nil {
		found, err := s.await(ctx, limited, check, c)
		if err != nil {
			return false, err
		}
		if found.Exit == 0 {
			_, err = s.await(ctx, limited, last, c)
			return false, err
		}
		s.link.settled.Store(true)
	}
	return true, nil
}

// lacksRelays reports whether some commands need relays that the shell does not have yet. A test starts no process and prints nothing.
func (s *shell) lacksRelays(commands []transport.Command) bool {
	return !s.relayed && slices.ContainsFunc(commands, func(c transport.Command) bool { return c.Sheltered && builtin(c) == nil })
}

// shelteredSession relays the command of a session of its own, and ends with the command's status.
func shelteredSession(command string) string {
	return "exec 4>&1;exit $({ " + through(relay, command+" 4>&- 5>&-;echo $? >&5") + " >&4; } 5>&1)"
}

// spare is asked before each attempt to kill the session of a shell. It returns nil if that may be done, and otherwise the error of the
// command that is left running.
func (l *link) spare(ctx context.Context, c transport.Command, shell int) error {
	heard := l.wire.heard.Load()
	table, err := l.processes(ctx)
	// If the server has said nothing, the next command must not wait for its whole limit.
	l.doubt(heard)
	installer, found := table.Sheltered() // until the shell has told its ID, any may be its own
	begun := shell != 0
	if begun {
		installer, found = table.StartedBy(shell)
	}
	var reason string
	switch {
	case found:
		reason = fmt.Sprintf("the package installation is still in progress (%s), so the command was left running", installer)
	case err != nil && c.Sheltered && begun:
		reason = fmt.Sprintf("the command was left running, since it may be installing packages (%v)", err)
	default:
		return nil
	}
	l.settled.Store(false)
	if ctx.Err() == nil {
		return &leftRunningError{host: l.name, after: timeoutOf(c), reason: reason}
	}
	warn(c, reason) // whoever has cancelled may report only that
	return fmt.Errorf("%w; %s", ctx.Err(), reason)
}

// leftRunningError is a command that has reached its limit and was not killed.
type leftRunningError struct {
	host, reason string
	after        time.Duration
}

func (e *leftRunningError) Error() string {
	return fmt.Sprintf("%s: not finished after %s (timeout): %s; raise the timeout to wait for it",
		e.host, humanize.Span(e.after), e.reason)
}

// Unwrap lets errors.Is see a deadline.
func (e *leftRunningError) Unwrap() error { return context.DeadlineExceeded }

// processes reads the process table, also after ctx has ended. It takes no place in the pool, which may be full.
func (l *link) processes(ctx context.Context) (installing.Table, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookLimit)
	defer cancel()
	look := transport.Command{Script: installing.Script()}
	s, err := l.startSolo(ctx, look, streams{})
	if err != nil {
		return nil, fmt.Errorf("cannot list the processes: %w", err)
	}
	select {
	case <-s.ended:
	case <-ctx.Done():
		_ = s.channel.Close()
		return nil, errors.New("the host did not list its processes in time")
	}
	r, err := s.outcome(0)
	if err != nil {
		return nil, fmt.Errorf("cannot list the processes: %w", err)
	}
	return installing.Parse(r.Out()), r.Err(look)
}

// awaitInstallations holds back the first sheltered command of a link while an installation goes on that an earlier link has
// left. The command would fail on the package manager's lock, or do harm.
func (c *conn) awaitInstallations(ctx context.Context, next transport.Command) error {
	limit := max(installationLimit, timeoutOf(next))
	deadline := time.Now().Add(limit)
	for told := false; ; told = true {
		if l := c.standing(); l != nil && l.settled.Load() {
			return nil
		}
		r, err := c.Run(ctx, transport.Command{Script: installing.Script()})
		if err != nil {
			return err
		}
		installer, found := installing.Parse(r.Out()).Sheltered()
		switch {
		case !found:
			if l := c.standing(); l != nil {
				l.settled.Store(true)
			}
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("%s: %w (%s) has not finished within %s; check: ps -ef --forest",
				hostName(c.host), transport.ErrInstalling, installer, humanize.Span(limit))
		case !told:
			warn(next, fmt.Sprintf("an earlier package installation is still running (%s): waiting for it to finish", installer))
		}
		if err := wait.Sleep(ctx, installationPause); err != nil {
			return err
		}
	}
}

// standing is the link, or nil if none is alive.
func (c *conn) standing() *link {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link == nil || !c.link.alive() {
		return nil
	}
	return c.link
}

func warn(c transport.Command, text string) {
	if c.Warn != nil {
		c.Warn(text)
	}
}

func isSheltered(c transport.Command) bool { return c.Sheltered }
