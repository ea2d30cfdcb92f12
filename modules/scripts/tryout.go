package scripts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lua"
)

// try runs the gate's script once. A change is an error of the gate, as it is in a run.
func (g *question) try(ctx context.Context, t module.Target) tryout.Answer {
	ctx, stop := stoppable(ctx)
	defer stop("has ended") //nolint:errcheck // it only releases the context
	may := access{origin: g.args.origin, secrets: g.args.Secrets, http: g.args.HTTP, posts: &g.posts, sleep: briefSleep(t, stop)}
	g.call = newCall(t, may, g.args.Args, g.args.Limit)
	printed := collectPrints(&g.call)
	v, err := g.ask(ctx, t)
	if reason := whyUnfinished(ctx, &g.posts); reason != "" {
		return tryout.Answer{Outcome: tryout.Skipped, Reading: reason, Printed: printed()}
	}
	if err != nil && g.lacksGuests() {
		err = fmt.Errorf("%w (the variable \"guests\" is nil: declare a gate with guests = tag(…) in the site, and run that gate by name)", err)
	}
	return answerOf(v, err, printed())
}

// lacksGuests reports whether the script reads the global guests, although the gate selects none.
func (g *question) lacksGuests() bool {
	script, err := g.args.origin.compile(g.args.Script)
	if err != nil || g.args.Guests != nil {
		return false
	}
	return slices.ContainsFunc(script.Uses(), func(u lua.Use) bool { return u.Name == "guests" })
}

// stoppable returns a function that ends a script even inside pcall, where the script would otherwise go on with a
// result that no run has.
func stoppable(ctx context.Context) (context.Context, func(reason string) error) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, func(reason string) error {
		err := &stoppedError{reason}
		cancel(err)
		return err
	}
}

// sleepInTry is how long a script may sleep in total while it is tried. That allows for two samples of a counter.
const sleepInTry = 10 * time.Second

// briefSleep stops a script that sleeps for longer than sleepInTry.
func briefSleep(t module.Target, stop func(reason string) error) func(context.Context, time.Duration) error {
	var slept atomic.Int64
	return func(ctx context.Context, d time.Duration) error {
		if time.Duration(slept.Add(int64(d))) > sleepInTry {
			return stop("waits for more than " + humanize.Span(sleepInTry))
		}
		return t.Sleep(ctx, d)
	}
}

// whyUnfinished returns "" if the script was tried to its end.
func whyUnfinished(ctx context.Context, posts *postGuard) string {
	if posts.refused.Load() != nil {
		return "the script sends a request that may change something"
	}
	if stopped, ok := errors.AsType[*stoppedError](context.Cause(ctx)); ok {
		return stopped.Error()
	}
	return ""
}

// try runs the script up to its first change.
func (a luaArgs) try(ctx context.Context, t module.Target, script *lua.Script) tryout.Answer {
	ctx, stop := stoppable(ctx)
	defer stop("has ended") //nolint:errcheck // it only releases the context
	posts := &postGuard{planning: true}
	may := access{origin: a.origin, secrets: a.Secrets, http: a.HTTP, posts: posts, undos: discardedUndos{}, stop: stop, sleep: briefSleep(t, stop)}
	call := newCall(t, may, a.Args, 0)
	if sitegate.QuestionOf(ctx, t, "").Name != "" { // No guest leaves in a test.
		call.Globals["guests"] = []lua.Value{}
	}
	printed := collectPrints(&call)
	result, err := script.Run(ctx, call)
	if reason := whyUnfinished(ctx, posts); reason != "" {
		return tryout.Answer{Outcome: tryout.Skipped, Reading: reason, Printed: printed()}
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

func (e *stoppedError) Error() string { return "stopped at the point where the script " + e.reason }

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
