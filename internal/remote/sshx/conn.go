package sshx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc"
)

// conn is the connection to one host that callers hold. It outlives the link below it.
type conn struct {
	dialer *Dialer
	host   inventory.Host
	way    way
	ended  context.Context // ends with Close, and takes an attempt to connect along
	end    context.CancelFunc

	dials conc.WaitGroup

	mu      sync.Mutex
	link    *link
	dialing *dial // nil unless a link is being made
}

// dial is one attempt to connect. All callers that need a link meanwhile share its outcome. It belongs to the connection,
// so a login that takes longer than the limit of one command still serves the next.
type dial struct {
	done chan struct{}
	link *link
	err  error

	cancel context.CancelFunc
}

func newConn(d *Dialer, h inventory.Host) *conn {
	c := &conn{dialer: d, host: h}
	c.ended, c.end = context.WithCancel(context.Background())
	return c
}

// traceExchange is the step that Config.Trace is told of when commands have gone to a host together and their answers are
// there: one round trip.
const traceExchange = "exchange"

// errClosed is the use of a closed connection.
var errClosed = errors.New("the connection was closed")

// live returns the link, and waits for a new one if it is lost.
func (c *conn) live(ctx context.Context) (*link, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	l, d, err := c.current()
	switch {
	case err != nil:
		return nil, err
	case l != nil:
		return l, l.prove(ctx)
	}
	select {
	case <-d.done:
		return d.link, d.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// current returns the link if it is alive, or else the attempt that replaces it.
func (c *conn) current() (*link, *dial, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.ended.Err() != nil:
		return nil, nil, errClosed
	case c.link != nil && c.link.alive():
		return c.link, nil, nil
	case c.dialing != nil:
		return nil, c.dialing, nil
	}
	ctx, cancel := context.WithCancel(c.ended)
	d, lost := &dial{done: make(chan struct{}), cancel: cancel}, c.link
	c.link, c.dialing = nil, d
	c.dials.Go(func() {
		defer close(d.done)
		defer cancel()
		if lost != nil {
			lost.close()
		}
		d.link, d.err = c.dialer.follow(ctx, c.host, c.way)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.link, c.dialing = d.link, nil
	})
	return nil, d, nil
}

// Close ends the connection and waits for everything that belongs to it.
func (c *conn) Close() error {
	c.mu.Lock()
	c.end()
	c.mu.Unlock()
	c.dialer.mu.Lock()
	delete(c.dialer.conns, c)
	c.dialer.mu.Unlock()
	c.dials.Wait()
	c.mu.Lock()
	l := c.link
	c.link = nil
	c.mu.Unlock()
	if l != nil {
		l.close()
	}
	return nil
}

// Run runs one command.
func (c *conn) Run(ctx context.Context, command transport.Command) (transport.Result, error) {
	results, err := c.Batch(ctx, []transport.Command{command})
	if err != nil {
		return transport.Result{}, err
	}
	return results[0], nil
}

// maxUnsent bounds how often commands are tried again that a dying connection did not take at all. Those that were sent
// and only read are sent again once.
const maxUnsent = 3

// Batch runs commands in their order. Those that fit into a shared shell and follow each other cost one round trip. After
// an error the results are those of the commands that certainly ended.
func (c *conn) Batch(ctx context.Context, commands []transport.Command) ([]transport.Result, error) {
	for _, command := range commands {
		if err := check(command); err != nil {
			return nil, err
		}
	}
	results := make([]transport.Result, 0, len(commands))
	unsent, resent, held := 0, false, false
	var deadline time.Time // of the first command without a result; sending it again does not extend it
	for len(results) < len(commands) {
		rest := commands[len(results):]
		if held || (rest[0].Sheltered && needsSession(rest[0])) {
			if err := c.awaitInstallations(ctx, rest[slices.IndexFunc(rest, isSheltered)]); err != nil {
				return results, err
			}
			deadline = time.Time{}
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(timeoutOf(rest[0]))
		}
		call, cancel := context.WithDeadline(ctx, deadline)
		l, err := c.live(call)
		if err != nil {
			cancel()
			return results, c.unsent(ctx, rest[0], phaseConnect, err)
		}
		began := time.Now()
		some, err := l.run(ctx, call, rest)
		cancel()
		if len(some) > 0 {
			deadline = time.Time{}
		}
		held = err == nil && len(some) == 0
		c.dialer.trace(c.host.Name, traceExchange, began)
		for i, r := range some {
			if cut := r.Whole(rest[i]); cut != nil { //nolint:gosec // there is no result without a command
				return results, fmt.Errorf("%s: %w", l.name, cut)
			}
			results = append(results, r)
		}
		lost, ok := errors.AsType[*lostShellError](err)
		switch {
		case err == nil:
		case !ok:
			return results, c.unsent(ctx, rest[0], "session", err)
		case lost.sent && (resent || mutates(commands[len(results):])) || unsent == maxUnsent:
			return results, &transport.LostError{Host: l.name, Command: unfinished(commands[len(results):]), Cause: lost.cause}
		case lost.sent:
			resent = true
		default:
			unsent++
		}
	}
	return results, nil
}

// run runs the first of some commands: all that can share a shell, or one that needs a session of its own. call is
// ctx with the limit of the first.
func (l *link) run(ctx, call context.Context, commands []transport.Command) ([]transport.Result, error) {
	n := slices.IndexFunc(commands, needsSession)
	if n < 0 {
		n = len(commands)
	}
	if n > 0 {
		if err := l.checkSudo(call); err != nil {
			return nil, err
		}
		return l.runInShell(ctx, call, commands[:n])
	}
	near := streams{}
	if len(commands[0].Stdin) > 0 {
		near.in = bytes.NewReader(commands[0].Stdin)
	}
	r, err := l.runAlone(ctx, call, commands[0], near)
	if err != nil {
		return nil, err
	}
	return []transport.Result{r}, nil
}

func mutates(commands []transport.Command) bool {
	return slices.ContainsFunc(commands, func(c transport.Command) bool { return c.Mutates })
}

// unfinished names the command whose end is in doubt: the first that may have changed something.
func unfinished(commands []transport.Command) string {
	for _, c := range commands {
		if c.Mutates {
			return c.String()
		}
	}
	return commands[0].String()
}
