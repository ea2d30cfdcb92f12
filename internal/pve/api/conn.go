package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	// parallelReads bounds the GETs of one batch that are under way at once.
	parallelReads = 8
	// parallelPvesh bounds those of a connection that run pvesh: each takes a session, a processor and 130 MB.
	parallelPvesh = 4
)

// booleanAsWord is how pveproxy refuses, before it does anything, a spelling that pvesh accepts.
var booleanAsWord = lazy.Compile(`type check \('boolean'\) failed - got '(?i:yes|no|on|off|true|false)'`)

// Serve makes a connection send API calls to the host's pveproxy, and run pvesh where that is not possible. slow is
// told why, the first time. Other commands pass through.
func Serve(next transport.Conn, host string, slow func(why error)) transport.Conn {
	return &conn{
		Conn: next, host: host, slow: slow, proxy: newProxy(next), pveshReads: make(chan struct{}, parallelPvesh),
		workers: workers{taken: make(chan struct{}, workersTaken)},
	}
}

type conn struct {
	transport.Conn
	host       string
	proxy      *proxy
	workers    workers
	pveshReads chan struct{}
	slow       func(error)
	told       sync.Once
}

// Close closes the tunnels and the connection below.
func (c *conn) Close() error {
	c.proxy.close()
	return c.Conn.Close()
}

// Run runs one command.
func (c *conn) Run(ctx context.Context, cmd transport.Command) (transport.Result, error) {
	if cmd.Request == nil {
		return c.Conn.Run(ctx, cmd)
	}
	if err := check(cmd); err != nil {
		return transport.Result{}, err
	}
	if !sendable(cmd.Request) {
		return c.pvesh(ctx, cmd)
	}
	began, limit := time.Now(), cmp.Or(cmd.Timeout, transport.DefaultTimeout)
	r, err := c.send(ctx, cmd.Request, limit)
	_, unsent := errors.AsType[*unsentError](err)
	_, unreachable := errors.AsType[*transport.UnreachableError](err)
	left := limit - time.Since(began)
	switch {
	case err == nil && booleanAsWord.Match(r.Stderr):
		return c.pvesh(ctx, cmd)
	case err == nil:
		r.Duration = time.Since(began)
		report(cmd, r)
		return r, nil
	case ctx.Err() != nil:
		return r, ctx.Err()
	case unreachable:
		return r, err
	case !unsent && cmd.Mutates:
		return r, &transport.LostError{Host: c.host, Command: cmd.String(), Cause: err}
	case left <= 0 && unsent:
		return r, &transport.UnreachableError{
			Host: c.host, Phase: "connect", Cause: fmt.Errorf("no response within %s", humanize.Span(limit)),
			Hint: "check that the host is up and that its SSH server is running",
		}
	case left <= 0:
		return r, &transport.TimeoutError{Host: c.host, Command: cmd.String(), After: limit}
	case !cmd.Mutates:
		cmd.Timeout = max(left.Round(time.Second), min(left, time.Second))
	}
	c.told.Do(func() { c.slow(err) })
	return c.pvesh(ctx, cmd)
}

// check refuses what the two ways would not treat alike.
func check(cmd transport.Command) error {
	r := cmd.Request
	if verbs[r.Method] == "" {
		return fmt.Errorf("%s: the API has no method %q", r.Path, r.Method)
	}
	if slices.ContainsFunc(arguments(r, r.Reveal()), func(word string) bool { return strings.Contains(word, "\x00") }) {
		return fmt.Errorf("%s %q: the path or a parameter contains a NUL byte", r.Method, r.Path)
	}
	return nil
}

func (c *conn) pvesh(ctx context.Context, cmd transport.Command) (transport.Result, error) {
	if !cmd.Mutates {
		select {
		case c.pveshReads <- struct{}{}:
			defer func() { <-c.pveshReads }()
		case <-ctx.Done():
			return transport.Result{}, ctx.Err()
		}
	}
	return RunPvesh(ctx, c.host, cmd, c.Conn.Run)
}

// report hands an answer to the listener that pvesh would have had.
func report(cmd transport.Command, r transport.Result) {
	output := Pvesh(cmd).Output
	if output == nil {
		return
	}
	for stream, text := range [][]byte{transport.Stdout: r.Stdout, transport.Stderr: r.Stderr} {
		emit := func(line string) { output(transport.Stream(stream), line) }
		for line := range strings.Lines(string(text)) {
			emit(string(transport.EmitPieces([]byte(strings.TrimSuffix(line, "\n")), cmd.Secrets, emit)))
		}
	}
}

// Batch keeps the order of changes, and of reads and changes. Reads between two changes may overtake each other.
func (c *conn) Batch(ctx context.Context, cs []transport.Command) ([]transport.Result, error) {
	if !slices.ContainsFunc(cs, isCall) {
		return c.Conn.Batch(ctx, cs)
	}
	results := make([]transport.Result, 0, len(cs))
	for len(results) < len(cs) {
		rest := cs[len(results):]
		some, err := c.together(ctx, rest[:group(rest)])
		if results = append(results, some...); err != nil {
			return results, err
		}
	}
	return results, nil
}

func isCall(c transport.Command) bool { return c.Request != nil }

// group counts the first commands that can be sent together: only reads, or no API call, or one call that writes.
func group(cs []transport.Command) int {
	calls, changes := false, false
	for i, c := range cs {
		if calls, changes = calls || isCall(c), changes || c.Mutates; calls && changes {
			return max(i, 1)
		}
	}
	return len(cs)
}

// together runs the calls of a group side by side, and its other commands meanwhile as one batch. After an error it
// returns the results before the first that is missing.
func (c *conn) together(ctx context.Context, cs []transport.Command) ([]transport.Result, error) {
	results, errs := make([]transport.Result, len(cs)), make([]error, len(cs))
	var others []transport.Command
	var otherAt, callAt []int
	for i, cmd := range cs {
		if isCall(cmd) {
			callAt = append(callAt, i)
		} else {
			others, otherAt = append(others, cmd), append(otherAt, i)
		}
	}
	var workers sync.WaitGroup
	var taken atomic.Int64
	for range min(parallelReads, len(callAt)) {
		workers.Go(func() {
			for n := int(taken.Add(1)); n <= len(callAt); n = int(taken.Add(1)) {
				i := callAt[n-1]
				if results[i], errs[i] = c.Run(ctx, cs[i]); errs[i] != nil {
					taken.Store(int64(len(callAt))) // all before it have begun; those after it are not needed
				}
			}
		})
	}
	if len(others) > 0 {
		some, err := c.Conn.Batch(ctx, others)
		for n, r := range some {
			results[otherAt[n]] = r
		}
		if len(some) < len(others) {
			errs[otherAt[len(some)]] = err
		}
	}
	workers.Wait()
	for i, err := range errs {
		if err != nil {
			return results[:i], err
		}
	}
	return results, nil
}
