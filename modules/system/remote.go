package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// run runs a command on the target's host. A status other than 0 is an error.
func run(ctx context.Context, t module.Target, c transport.Command) (transport.Result, error) {
	return members.Exec(ctx, t, t.Host().Name, c)
}

// look runs a command on the target's host, whose status is an answer.
func look(ctx context.Context, t module.Target, c transport.Command) (transport.Result, error) {
	return members.Try(ctx, t, t.Host().Name, c)
}

// lookAtPath is look for a script that reads a path in several steps. It fails if another host removes or replaces the
// path meanwhile, so a failed read is repeated once. The further argument keeps the first answer from being reused.
func lookAtPath(ctx context.Context, t module.Target, c transport.Command) (transport.Result, error) {
	r, err := look(ctx, t, c)
	if err != nil || r.Exit == 0 {
		return r, err
	}
	c.Argv = append(slices.Clip(c.Argv), "again")
	return look(ctx, t, c)
}

// uncached is a read that is never answered from what was fetched before. A plan cannot send it.
func uncached(c transport.Command) transport.Command {
	c.Mutates, c.Quiet = true, true
	return c
}

// untouchedIf marks the error of a write as module.Untouched if the write has ended and a new read finds all as before.
func untouchedIf(ctx context.Context, err error, asBefore func() bool) error {
	_, lost := errors.AsType[*transport.LostError](err)
	_, late := errors.AsType[*transport.TimeoutError](err)
	_, marked := errors.AsType[*module.UntouchedError](err)
	mayGoOn := lost || late || ctx.Err() != nil
	if err == nil || marked || mayGoOn || !asBefore() {
		return err
	}
	return module.Untouched(err)
}

// lookAll makes several reads of the target's host in one round trip.
func lookAll(ctx context.Context, t module.Target, cs []transport.Command) ([]transport.Result, error) {
	if len(cs) == 0 {
		return nil, nil
	}
	conn, err := t.Conn(ctx, t.Host().Name)
	if err != nil {
		return nil, err
	}
	results, err := conn.Batch(ctx, cs)
	if err == nil && len(results) != len(cs) {
		err = fmt.Errorf("%s: got %d responses to %d reads", t.Host().Name, len(results), len(cs))
	}
	return results, err
}

// probesOf are reads of the target's host.
func probesOf(t module.Target, cs ...transport.Command) []module.Probe {
	probes := make([]module.Probe, len(cs))
	for i, c := range cs {
		probes[i] = module.Probe{Host: t.Host().Name, Command: c}
	}
	return probes
}

// limit is how long a command may take: as long as the task, where that has a timeout, else the module's own limit.
func limit(ctx context.Context, own time.Duration) time.Duration {
	if _, bounded := ctx.Deadline(); bounded {
		return 24 * time.Hour
	}
	return own
}

// oneLine shortens a text for a summary.
func oneLine(text string) string {
	const most = 72
	line, _, more := strings.Cut(strings.TrimSpace(text), "\n")
	if utf8.RuneCountInString(line) > most {
		line, more = string([]rune(line)[:most]), true
	}
	if more {
		line += " …"
	}
	return line
}

// exists succeeds for whatever has the name, a link to nowhere included.
func exists(path string) transport.Command {
	return transport.Command{Script: `[ -e "$1" ] || [ -L "$1" ]`, Argv: []string{path}}
}
