package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// taskWait bounds a write that names no limit. pvesh runs a task in the foreground, so the call gets as long as a task.
const taskWait = 5 * time.Minute

// Call makes an API call that writes, and repeats it while a lock of pmxcfs is taken. If the call starts a task, Call
// waits for it, for c.Timeout or else taskWait, and fails if the task does. answer may be nil.
func Call(ctx context.Context, t module.Target, host string, c api.Call, answer any) error {
	c.Timeout = cmp.Or(c.Timeout, taskWait)
	r, err := whileLocked(ctx, t, host, c.String(), c.Command(), func(r transport.Result) error {
		if err := c.Decode(r, answer); err != nil {
			return fmt.Errorf("%s: %w", host, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	task, started := c.Task(r)
	if !started {
		return nil
	}
	if err := await(ctx, t, host, task, c.Timeout); err != nil {
		return fmt.Errorf("%s: %w", host, err)
	}
	return nil
}

// await waits for the end of a task. It outlasts failed reads: the task may restart pveproxy or the network.
func await(ctx context.Context, t module.Target, host string, task api.Task, limit time.Duration) error {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return err
	}
	var status api.TaskStatus
	end, progress := task.Progress(conn)
	err = WaitForWork(ctx, t, end, limit, func(ctx context.Context) (err error) {
		status, err = task.Status(ctx, conn)
		switch {
		case api.Says(err, "no such task"):
			return module.Fatal(err)
		case err == nil && !status.Ended():
			return Working(progress(ctx))
		}
		return err
	})
	if err != nil {
		return err
	}
	warning, err := task.Outcome(ctx, conn, status)
	if warning != "" {
		t.Warn(host, warning)
	}
	return err
}

// Working is what a check answers that has seen the work go on.
type Working string //nolint:errname // it reports no failure

func (w Working) Error() string { return string(w) }

// WaitForWork waits up to limit for work on a node, but only for taskWait while check cannot see it: a node that has
// died never reports the end.
func WaitForWork(ctx context.Context, t module.Target, name string, limit time.Duration, check func(context.Context) error) error {
	seen := t.Situation().Elapsed
	return t.WaitFor(ctx, module.Condition{Name: name, Timeout: limit, Check: func(ctx context.Context) error {
		err, now := check(ctx), t.Situation().Elapsed
		if _, working := errors.AsType[Working](err); working {
			seen = now
		} else if err != nil && now-seen > taskWait {
			return module.Fatal(fmt.Errorf("no response for %s: %w\n  check: pvecm status\n  next: bring the node back, then pxrun resume",
				humanize.Span(taskWait), err))
		}
		return err
	}})
}
