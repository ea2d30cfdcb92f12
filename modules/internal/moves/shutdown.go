package moves

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// shutdownSlack covers the HA manager's release of a guest, and a start.
const shutdownSlack = 10 * time.Minute

// ShutDown shuts a guest down in a job on its node, so that a run that is killed leaves it neither stopped in a restart
// nor ignored by HA. after is as for guest.Shutdown.Command.
func ShutDown(ctx context.Context, t module.Target, g guest.Guest, op guest.Shutdown, after string) error {
	c := transport.Command{Mutates: true}
	c.Script, c.Argv = op.Command(g, after)
	r, err := RunShutdownJob(ctx, t, g, module.Job{
		Name: g.ShutdownJob(after), Command: c, Timeout: 2*op.Timeout + shutdownSlack,
		ByName: true, // a second run finds the guest ignored, and so has another command
	})
	if err != nil || r.Exit == 0 {
		return err
	}
	err = fmt.Errorf("%s: %s", g.Node, strings.TrimSpace(string(r.Stdout)+string(r.Stderr)))
	if r.Exit == guest.StillRuns {
		return NotShutDown(g, op, err)
	}
	return err
}

// NotShutDown explains a failed shutdown, for tasks with the arguments shutdown_timeout and force.
func NotShutDown(g guest.Guest, op guest.Shutdown, cause error) error {
	if op.Force {
		return cause
	}
	next := permit.Join(", or ", permit.Attribute("shutdown_timeout").After("raise "),
		permit.Set("force", true).After("set ").Then(" to power off the guest after the timeout"))
	return permit.WithNextStep(fmt.Errorf("%s has not shut down and is still running: %w", g, cause), next)
}
