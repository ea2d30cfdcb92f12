package scripts

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// actor is the part of module.Target that changing a guest needs.
type actor interface {
	Selected(host string) bool
	moves.Starter
	Log(host, line string)
	Warn(host, text string)
	runShutdownJob(ctx context.Context, g guest.Guest, job module.Job) (transport.Result, error)
}

// inRun is the actor of a task.
type inRun struct{ module.Target }

func (r inRun) runShutdownJob(ctx context.Context, g guest.Guest, job module.Job) (transport.Result, error) {
	return moves.RunShutdownJob(ctx, r.Target, g, job)
}

// guestChange is a change that any actor can apply.
type guestChange struct {
	module.Change
	apply func(ctx context.Context, a actor) error
	// restarts is the guest, if the change restarts it.
	restarts sitegate.Guest
	// stop is set if the change interrupts the guest. apply awaits it.
	stop *gates.Stop
}

// bind sets Apply for a task, in which the site's gates guard a restart.
func (c *guestChange) bind(ctx context.Context, t module.Target) error {
	c.Apply = func(ctx context.Context, t module.Target) error { return c.apply(ctx, inRun{t}) }
	if c.stop != nil && !t.Performing() {
		if err := c.stop.Refuse(ctx, t, &c.Change); err != nil {
			return err
		}
	}
	return sitegate.GuardRestart(ctx, t, &c.Change, &c.Change, c.restarts)
}

// guestPlan reads a guest and returns what to do; nil for nothing.
type guestPlan func(ctx context.Context) (*guestChange, error)

// performer carries out a plan for a guest that was last seen on node.
type performer func(ctx context.Context, node, name string, plan guestPlan) (changed bool, err error)

func excludedNode(node string) error {
	return fmt.Errorf("the guest is on %s, which --limit excludes", node)
}

// asTask makes each change a task of a runbook: planned, approved, journalled and planned again.
func asTask(t module.Target, h Hands) performer {
	return func(ctx context.Context, node, name string, plan guestPlan) (bool, error) {
		if !t.Selected(node) {
			return false, excludedNode(node)
		}
		spec := module.Spec{Name: "guest", Summary: "Change a guest for a script"}
		return h.Perform(ctx, node, name, module.Define(spec, module.Funcs[guestMethodArgs, struct{}]{
			Plan: func(ctx context.Context, t module.Target, _ guestMethodArgs) ([]module.Change, error) {
				c, err := plan(ctx)
				switch {
				case c == nil || err != nil:
					return nil, err
				case c.Host != node:
					return nil, fmt.Errorf("the guest migrated to %s after the change was planned; run the script again", c.Host)
				}
				err = c.bind(ctx, t)
				return []module.Change{c.Change}, err
			},
		}))
	}
}

// inPlace makes changes at once, for a script that is itself an approved change. The site's gates guard its restarts.
func inPlace(t module.Target) performer {
	return atOnce(inRun{t}, func(ctx context.Context, c *guestChange) (bool, error) {
		if err := c.bind(ctx, t); err != nil {
			return false, err
		}
		err := c.Apply(ctx, t)
		if untouched, ok := errors.AsType[*module.UntouchedError](err); ok { // The script may have made other changes.
			return false, untouched.Cause
		}
		return true, err
	})
}

// ungated is inPlace for a script outside any run, and for a module that asks the gates itself.
func ungated(a actor) performer {
	return atOnce(a, func(ctx context.Context, c *guestChange) (bool, error) { return true, c.apply(ctx, a) })
}

func atOnce(a actor, apply func(context.Context, *guestChange) (bool, error)) performer {
	return func(ctx context.Context, _, _ string, plan guestPlan) (bool, error) {
		c, err := plan(ctx)
		switch {
		case c == nil || err != nil:
			return false, err
		case !a.Selected(c.Host):
			return false, excludedNode(c.Host)
		}
		a.Log(c.Host, c.Summary)
		return apply(ctx, c)
	}
}

// direct is the actor of a script outside any run, such as a test. It has no journal.
type direct struct {
	connect connector
	sleep   func(ctx context.Context, d time.Duration) error
}

func (direct) Selected(string) bool         { return true }
func (direct) Log(string, string)           {}
func (direct) Record(string, module.Record) {}
func (direct) Warn(string, string)          {}

func (d direct) Conn(ctx context.Context, host string) (transport.Conn, error) {
	return d.connect(ctx, host)
}

func (d direct) Detach(ctx context.Context, host string, j module.Job) (transport.Result, error) {
	return runOn(ctx, d.connect, host, j.Command)
}

func (d direct) runShutdownJob(ctx context.Context, g guest.Guest, job module.Job) (transport.Result, error) {
	r, err := moves.RunStartJob(ctx, d, g, job)
	return r, g.MayBeIgnored(err)
}

func (d direct) WaitFor(ctx context.Context, c module.Condition) error {
	const pause = 2 * time.Second
	for left := c.Timeout; ; left -= pause {
		err := c.Check(ctx)
		if err == nil {
			return nil
		}
		if _, fatal := errors.AsType[*module.FatalError](err); fatal || left <= 0 {
			return fmt.Errorf("wait until %s: %w", c.Name, err)
		}
		if err := d.sleep(ctx, pause); err != nil {
			return err
		}
	}
}

type guestMethodArgs struct{}

// Traits implements traits.Declarer. Unlike a command, a method of a guest is not opaque.
func (guestMethodArgs) Traits() traits.Traits { return traits.Traits{} }
