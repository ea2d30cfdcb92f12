package scripts

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lua"
)

// try runs the gate's script once.
func (g *question) try(ctx context.Context, t module.Target) tryout.Answer {
	printed := collectPrints(&g.call)
	v, err := g.ask(ctx, t)
	if g.posts.refused.Load() != nil {
		return tryout.Answer{Outcome: tryout.Skipped, Reading: sendsRequest, Printed: printed()}
	}
	return answerOf(v, err, printed())
}

const sendsRequest = "it sends a request that may change something"

// try runs the script up to its first change or wait. Those end it even inside pcall, where the script would go on
// with a result that no run has.
func (a luaArgs) try(ctx context.Context, t module.Target, script *lua.Script) tryout.Answer {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := func(reason string) error {
		err := &stoppedError{reason}
		cancel(err)
		return err
	}
	posts := &postGuard{planning: true}
	call := newCall(t, access{secrets: a.Secrets, http: a.HTTP, posts: posts, undos: discardedUndos{}, stop: stop}, a.Args, 0)
	printed := collectPrints(&call)
	result, err := script.Run(ctx, call)

	if posts.refused.Load() != nil {
		return tryout.Answer{Outcome: tryout.Skipped, Reading: sendsRequest, Printed: printed()}
	}
	if stopped, ok := errors.AsType[*stoppedError](context.Cause(ctx)); ok {
		return tryout.Answer{Outcome: tryout.Skipped, Reading: stopped.Error(), Printed: printed()}
	}
	verdict := result.Verdict
	switch {
	case verdict == nil:
		verdict = &lua.Verdict{Outcome: lua.Pass}
	case verdict.Outcome == lua.Retry:
		err = errRetryOutsideGate(verdict)
	}
	return answerOf(verdict, err, printed())
}

func answerOf(v *lua.Verdict, err error, printed []string) tryout.Answer {
	if err != nil {
		return tryout.Answer{Outcome: tryout.Error, Reading: err.Error(), Printed: printed, Err: err}
	}
	outcomes := map[lua.Outcome]tryout.Outcome{lua.Pass: tryout.Pass, lua.Retry: tryout.Retry, lua.Fail: tryout.Fail}
	return tryout.Answer{Outcome: outcomes[v.Outcome], Reading: v.Reading, Printed: printed}
}

// collectPrints redirects what a script prints, and returns a function that gives the lines.
func collectPrints(call *lua.Call) func() []string {
	var mu sync.Mutex
	var lines []string
	call.Print = func(line string) {
		mu.Lock()
		defer mu.Unlock()
		lines = append(lines, line)
	}
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(lines)
	}
}

// stoppedError ends a script that is only tried.
type stoppedError struct{ reason string }

func (e *stoppedError) Error() string { return "stopped where it " + e.reason }

// discardedUndos lets a script that is only tried go on to the change that its undo is for.
type discardedUndos struct{}

// Register records nothing.
func (discardedUndos) Register(context.Context, lua.Undo) error { return nil }

// Drop has nothing to remove.
func (discardedUndos) Drop(context.Context, string) error { return nil }

// stoppingConn ends the script at the first change that the read-only connection below refuses.
type stoppingConn struct {
	transport.Conn
	stop func(reason string) error
}

func (c stoppingConn) stopAtChange(err error) error {
	if _, refused := errors.AsType[*transport.ReadOnlyError](err); refused {
		return c.stop("changes a host")
	}
	return err
}

// Run implements transport.Conn.
func (c stoppingConn) Run(ctx context.Context, command transport.Command) (transport.Result, error) {
	result, err := c.Conn.Run(ctx, command)
	return result, c.stopAtChange(err)
}

// Batch implements transport.Conn.
func (c stoppingConn) Batch(ctx context.Context, commands []transport.Command) ([]transport.Result, error) {
	results, err := c.Conn.Batch(ctx, commands)
	return results, c.stopAtChange(err)
}

// Put implements transport.Conn.
func (c stoppingConn) Put(ctx context.Context, f transport.File) error {
	return c.stopAtChange(c.Conn.Put(ctx, f))
}
