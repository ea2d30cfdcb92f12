package sshx

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// proxyLogins bounds the logins through ProxyCommand at once. Each usually logs in to the same bastion, whose sshd starts
// to drop connections at ten (MaxStartups).
const proxyLogins = 8

// proxyConn is a connection over the standard input and output of a ProxyCommand.
type proxyConn struct {
	in, out *os.File
	stderr  proxyLog
	stop    func() error // ends the process and returns how it ended
}

// startProxy runs a ProxyCommand until Close; ctx does not end it. The process keeps the terminal, to ask for a password, but
// ignores its signals: after Ctrl-C pxrun needs the connection to finish or revert its changes.
func startProxy(ctx context.Context, command string, environ []string) (net.Conn, error) {
	stdin, in, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = stdin.Close() }()
	out, stdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	defer func() { _ = stdout.Close() }()

	c := &proxyConn{in: in, out: out}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", `trap '' INT HUP; exec "$0" -c "exec $1"`, userShell(environ), command)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = environ, stdin, stdout, &c.stderr, endStep
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	c.stop = sync.OnceValue(func() error {
		_, _ = in.Close(), out.Close()
		cancel()
		return cmd.Wait()
	})
	if err := cmd.Start(); err != nil {
		_ = c.stop()
		return nil, fmt.Errorf("cannot start ProxyCommand: %w", err)
	}
	return c, nil
}

// failure ends the process and explains why no SSH server answered through it.
func (c *proxyConn) failure(cause error) error {
	if exit, ok := errors.AsType[*exec.ExitError](c.stop()); ok && exit.Exited() && !errors.Is(cause, errSlow) {
		cause = exit
	}
	if said := lastLines(strings.ReplaceAll(string(c.stderr), "\r", ""), 3); said != "" {
		return fmt.Errorf("ProxyCommand: %w: %s", cause, said)
	}
	return fmt.Errorf("ProxyCommand: %w", cause)
}

func (c *proxyConn) Read(p []byte) (int, error)  { return c.out.Read(p) }
func (c *proxyConn) Write(p []byte) (int, error) { return c.in.Write(p) }

// Close waits for the process. The exit status of one that was told to end means nothing.
func (c *proxyConn) Close() error {
	_ = c.stop()
	return nil
}

func (c *proxyConn) LocalAddr() net.Addr                { return &net.TCPAddr{} }
func (c *proxyConn) RemoteAddr() net.Addr               { return &net.TCPAddr{} }
func (c *proxyConn) SetReadDeadline(t time.Time) error  { return c.out.SetReadDeadline(t) }
func (c *proxyConn) SetWriteDeadline(t time.Time) error { return c.in.SetWriteDeadline(t) }
func (c *proxyConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// proxyLog keeps the end of a ProxyCommand's error output.
type proxyLog []byte

func (l *proxyLog) Write(p []byte) (int, error) {
	const kept = 2 << 10
	*l = append(*l, p...)
	*l = (*l)[max(0, len(*l)-kept):]
	return len(p), nil
}
