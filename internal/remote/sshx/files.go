package sshx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// putTimeout bounds the steps of a transfer that move no bulk; the bulk itself has transferTimeout.
const (
	putTimeout      = time.Minute
	transferTimeout = time.Hour
)

// Put streams a file to a temporary name beside its path and renames it into place.
func (c *conn) Put(ctx context.Context, f transport.File) error {
	if !path.IsAbs(f.Path) || strings.HasSuffix(f.Path, "/") || strings.ContainsRune(f.Path, 0) {
		return fmt.Errorf("cannot upload %q: the path must be absolute and name a file", f.Path)
	}
	// A small text goes through the shared shell: one round trip and no session.
	start, err := io.ReadAll(io.LimitReader(f.Content, inlineStdin+1))
	if err != nil {
		return fmt.Errorf("cannot read the content for %s: %w", f.Path, err)
	}
	small := len(start) <= inlineStdin
	switch {
	case small && f.Size > 0 && f.Size != int64(len(start)):
		return fmt.Errorf("cannot upload %s: the content has %d bytes instead of %d", f.Path, len(start), f.Size)
	case small:
		f.Size = int64(len(start))
	case f.Size <= 0:
		// The far end could not tell the end of the content from a lost connection.
		return fmt.Errorf("cannot upload %s: the size of the content must be known", f.Path)
	}
	command := f.Command()
	command.Timeout = putTimeout
	if small {
		command.Stdin = start
		return c.step(ctx, f, command, nil)
	}
	command.Timeout = transferTimeout
	return c.step(ctx, f, command, io.MultiReader(bytes.NewReader(start), f.Content))
}

// step runs one command of Put.
func (c *conn) step(ctx context.Context, f transport.File, command transport.Command, content io.Reader) error {
	var r transport.Result
	var err error
	if content == nil {
		r, err = c.Run(ctx, command)
	} else {
		r, err = c.alone(ctx, command, streams{in: content})
	}
	lost, ok := errors.AsType[*transport.LostError](err)
	switch {
	case ok:
		return &transport.LostError{Host: lost.Host, Command: "put " + f.Path, Cause: lost.Cause}
	case err != nil:
		return fmt.Errorf("cannot upload %s: %w", f.Path, err)
	case r.Exit != 0:
		return &transport.ExitError{Command: "put " + f.Path, Exit: r.Exit, Stdout: string(r.Stdout), Stderr: string(r.Stderr)}
	}
	return nil
}

// Get streams a file from the host.
func (c *conn) Get(ctx context.Context, path string, w io.Writer) error {
	command := transport.Command{Argv: []string{"cat", "--", path}, Timeout: transferTimeout}
	r, err := c.alone(ctx, command, streams{out: w})
	if err != nil {
		return fmt.Errorf("cannot download %s: %w", path, err)
	}
	if err := r.Err(command); err != nil {
		return fmt.Errorf("cannot download %s: %w", path, err)
	}
	return nil
}

// alone runs a command with streams of its own. It is not repeated once bytes may have moved.
func (c *conn) alone(ctx context.Context, command transport.Command, near streams) (transport.Result, error) {
	if err := check(command); err != nil {
		return transport.Result{}, err
	}
	call, cancel := limit(ctx, command)
	defer cancel()
	for unsent := 0; ; unsent++ {
		l, err := c.live(call)
		if err != nil {
			return transport.Result{}, c.unsent(ctx, command, phaseConnect, err)
		}
		began := time.Now()
		r, err := l.runAlone(ctx, call, command, near)
		c.dialer.trace(c.host.Name, traceExchange, began)
		lost, ok := errors.AsType[*lostShellError](err)
		if !ok {
			return r, c.unsent(ctx, command, "session", err)
		}
		if lost.sent || unsent == maxUnsent {
			return r, &transport.LostError{Host: l.name, Command: command.String(), Cause: lost.cause}
		}
	}
}
