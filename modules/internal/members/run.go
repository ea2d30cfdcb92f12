package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A lock of pmxcfs whose holder was killed goes away by itself after two minutes: a command that did not get it is worth
// repeating for a little longer (reference §1.8).
const lockWait = 130 * time.Second

// noWorker is the answer when Proxmox VE loses a task as it starts it, which happens now and then while other tasks end.
// Such a task has done nothing, but the call may have prepared something for it.
const noWorker = "got no worker upid"

// ErrLostTask marks the failure of a call that was repeated because Proxmox VE had lost its task.
var ErrLostTask = errors.New("Proxmox VE lost the task of an earlier attempt")

// Run runs a command of Proxmox on a host and repeats it while a lock of pmxcfs is taken. name is what it is called in
// messages. It is for commands that work in the foreground and whose exit status can be relied on when they fail.
func Run(ctx context.Context, t module.Target, host, name string, c transport.Command) (transport.Result, error) {
	c.Mutates = true
	return whileLocked(ctx, t, host, name, c, func(r transport.Result) error {
		if r.Exit == 0 {
			return nil
		}
		return fmt.Errorf("%s: %s: exit %d: %s", host, name, r.Exit, said(string(r.Stderr)))
	})
}

// whileLocked runs a command again for as long as judge says that it has failed for a lock, or that its task did not
// start. A command whose end is not known is never run again.
func whileLocked(ctx context.Context, t module.Target, host, name string, c transport.Command, judge func(transport.Result) error) (transport.Result, error) {
	var result transport.Result
	lost := false
	err := retry(ctx, t, host+": "+name, func(waiting context.Context) (again bool, err error) {
		conn, err := t.Conn(waiting, host)
		if err != nil {
			return true, err
		}
		// The command has its own limit: the end of the wait must not cut a change off.
		if result, err = conn.Run(ctx, c); err != nil {
			return false, err
		}
		if err = judge(result); err != nil && strings.Contains(err.Error(), noWorker) {
			lost = true
			return true, err
		}
		return err != nil && Locked(err.Error()), err
	})
	if err != nil && lost {
		err = fmt.Errorf("%w; %w", err, ErrLostTask)
	}
	return result, err
}

// WhileLocked repeats do for as long as it fails for a lock of pmxcfs. It is for work that Run cannot do, such as a
// detached job. name is what it is called in messages.
func WhileLocked(ctx context.Context, t module.Target, name string, do func() error) error {
	return retry(ctx, t, name, func(context.Context) (again bool, err error) {
		err = do()
		return err != nil && Locked(err.Error()), err
	})
}

func retry(ctx context.Context, t module.Target, name string, try func(context.Context) (again bool, err error)) error {
	var final error // no wait would mend it, and it needs no word about one
	err := t.WaitFor(ctx, module.Condition{Name: name, Timeout: lockWait, Check: func(waiting context.Context) error {
		again, err := try(waiting)
		if again {
			return err
		}
		final = err
		return nil
	}})
	return cmp.Or(err, final)
}

// said is what a tool of Proxmox said of its failure, in one line: without the usage that it prints after it, and without the
// lines about a lock that it then got.
func said(text string) string {
	var kept []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		first, _, _ := strings.Cut(line, " ")
		if line == "" || strings.HasPrefix(line, "trying to acquire cfs lock") || strings.HasPrefix(first, "pve") && !strings.HasSuffix(first, ":") {
			continue
		}
		kept = append(kept, line)
	}
	if len(kept) == 0 {
		return "no output"
	}
	return strings.Join(kept, "; ")
}

// Locked reports whether a command's output says that somebody else held a lock.
func Locked(text string) bool {
	return strings.Contains(text, "got lock request timeout") || strings.Contains(text, "got timeout")
}
