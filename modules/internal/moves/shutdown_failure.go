package moves

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/handback"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// HA ignores a guest until the job of its shutdown ends. If the node fails meanwhile, the run returns the guest to HA.

// rejoinWithin is how long a node that has crashed may take to join the cluster again.
const rejoinWithin = 3 * time.Minute

// RunShutdownJob runs the job of a guest.Shutdown.Command. An error means that the job's end was not seen.
func RunShutdownJob(ctx context.Context, t module.Target, g guest.Guest, job module.Job) (r transport.Result, err error) {
	if !g.ByHA() {
		return RunStartJob(ctx, t, g, job)
	}
	err = members.WhileSeen(ctx, t, nil, g.Node, func(ctx context.Context) (err error) {
		r, err = RunStartJob(ctx, t, g, job)
		return err
	})
	if _, continues := errors.AsType[*detach.LeftError](err); err == nil || continues || ctx.Err() != nil {
		return r, g.MayBeIgnored(err)
	}
	switch state, failed := restoreHAState(ctx, t, g); {
	case failed != nil:
		return r, g.MayBeIgnored(fmt.Errorf("%w\n  the HA state was not restored: %w", err, failed))
	case state != "":
		t.Warn(g.Node, fmt.Sprintf("the shutdown of %s was cut off. HA manages the guest again, with the state %s", g, state))
	}
	return r, err
}

// restoreHAState returns the state that it has requested, or "" if the job has left nothing to restore.
func restoreHAState(ctx context.Context, t module.Target, g guest.Guest) (state string, _ error) {
	var host, after string
	err := t.WaitFor(ctx, module.Condition{
		Name: g.Node + " is back, or its watchdog has reset it", Timeout: rejoinWithin,
		Check: func(ctx context.Context) (err error) {
			if host, err = hostForHandBack(ctx, t, g.Node); err == nil {
				after, state, err = interrupted(ctx, t, g, host)
			}
			return err
		},
	})
	if err != nil || state == "" {
		return "", err
	}
	return state, finishShutdown(ctx, t, g, host, after, state)
}

// hostForHandBack returns the guest's node if that has quorum. It returns another node only if the guest's node has been reset.
func hostForHandBack(ctx context.Context, t module.Target, node string) (string, error) {
	return members.Ask(ctx, members.Peers(t, node), func(ctx context.Context, host string) (string, error) {
		s, err := members.Read(ctx, t, host, ha.Read)
		switch {
		case err != nil:
			return "", err
		case !s.Quorate:
			return "", fmt.Errorf("%s has no quorum", host)
		case host != node && !handback.WasReset(s.LRMs[node], s.Now):
			return "", fmt.Errorf("%s may still run the guest", node)
		}
		return host, nil
	})
}
