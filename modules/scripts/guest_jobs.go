package scripts

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// changeJob names the job of any change of a guest that does not stop it.
func changeJob(d guest.Detail) string { return fmt.Sprintf("guest-%d", d.ID) }

func isChangeJob(d guest.Detail, name string) bool { return name == changeJob(d) }

func isRestartJob(d guest.Detail, name string) bool {
	return strings.HasPrefix(name, d.ShutdownJob(""))
}

func isAnyJob(d guest.Detail, name string) bool { return isChangeJob(d, name) || isRestartJob(d, name) }

// readIdle reads the guest after the jobs of an interrupted run have ended. During such a job the guest is locked, stopped or
// ignored by HA, and would be misjudged. A resumed run then finds the work done, or takes the job's result.
func (g *scriptGuest) readIdle(ctx context.Context, matters func(d guest.Detail, job string) bool) (guest.Detail, error) {
	d, err := g.read(ctx)
	if err != nil || g.c.target == nil { // only runs have jobs
		return d, err
	}
	atWork := func(j detach.Left) bool { return j.State == detach.Running && matters(d, j.Name) }
	found := false
	err = g.c.target.WaitFor(ctx, module.Condition{
		Name: "the earlier job on " + d.String() + " has finished", Timeout: guestJobTimeout,
		Check: func(ctx context.Context) error {
			conn, err := g.c.connect(ctx, d.Node)
			if err != nil {
				return module.Fatal(err)
			}
			jobs, err := (&detach.Runner{}).List(ctx, conn)
			if err != nil {
				return module.Fatal(err)
			}
			found = found || len(jobs) > 0
			if running, ok := lists.Find(jobs, atWork); ok {
				return fmt.Errorf("the job is still running; see `systemctl status %s` on %s", running.Unit, d.Node)
			}
			return nil
		},
	})
	if err != nil || !found {
		return d, err
	}
	return g.read(ctx)
}

// discardRestarts precedes a change. It removes the results of reboots and rollbacks that an interrupted run has not collected:
// a later one must not take such a result for its own, since it does not cover this change.
func (g *scriptGuest) discardRestarts(ctx context.Context, a actor, d guest.Detail) error {
	if g.c.target == nil {
		return nil
	}
	conn, err := a.Conn(ctx, d.Node)
	if err != nil {
		return err
	}
	runner := &detach.Runner{}
	jobs, err := runner.List(ctx, conn)
	var units []string
	for _, j := range jobs {
		if j.State != detach.Running && isRestartJob(d, j.Name) {
			units = append(units, j.Unit)
		}
	}
	if len(units) > 0 {
		_, err = runner.Clear(ctx, conn, units...)
	}
	return err
}

// awaitSync lets an operation on snapshots wait for the guest's replication. Proxmox VE waits only ten seconds for its lock
// (pve-guest-common 6.0.2, AbstractConfig.pm).
func (g *scriptGuest) awaitSync(ctx context.Context, d guest.Detail, op guest.Operation) error {
	switch op.(type) {
	case guest.TakeSnapshot, guest.DeleteSnapshot, guest.Rollback:
		if g.c.target != nil && g.c.preview == nil {
			return moves.AwaitSync(ctx, g.c.target, d.Guest, moves.FirstSyncLimit)
		}
	}
	return nil
}
