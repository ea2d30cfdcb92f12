package ha

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// goal is the state that the HA manager is to bring a service into: a requested state, or removed.
type goal struct{ sid, state string }

const removed = "removed"

// needsManager reports whether the HA manager has to act on the guest, and not only to forget it.
func (g goal) needsManager() bool { return g.sid != "" && g.state != removed && g.state != "ignored" }

var errServiceFailed = errors.New("fix the cause, set the HA state to \"disabled\", then set it to \"started\" again")

// awaitTogether makes the last step that has a goal wait for the goals of all steps. The HA manager needs two or three rounds of ten
// seconds, whether for one service or for many.
func (w *world) awaitTogether(steps []step, timeout time.Duration) module.Refusals {
	waitFor := func(goals []goal) func(context.Context, module.Target, string) error {
		return func(ctx context.Context, t module.Target, host string) error {
			return await(ctx, t, host, goals, timeout)
		}
	}
	var goals, together []goal
	var last *step
	for i := range steps {
		switch s := &steps[i]; {
		case s.goal == goal{}, w.noManager() && !s.goal.needsManager():
			continue
		case s.shutsDown: // the others that run beside it may fail
			s.then = waitFor([]goal{s.goal})
		default:
			together, last = append(together, s.goal), s
		}
		goals = append(goals, steps[i].goal)
	}
	if last != nil {
		last.then = waitFor(together)
	}
	// A disarmed manager neither adopts nor steps services (pve-ha-manager 5.2.0, Manager.pm, manage). An earlier task may arm it.
	needsManager := slices.ContainsFunc(goals, goal.needsManager)
	if w.Manager != nil && w.Manager.Disarmed != "" && needsManager && w.coming == "" {
		return module.Refusals{{
			Gate: "high availability of cluster " + w.cluster, Saw: "HA is disarmed (" + w.Manager.Disarmed + "), so it would not act on the change", Want: "an armed HA stack",
			Look: "ha-manager status", Fix: "ha-manager crm-command arm-ha",
		}}
	}
	return nil
}

// await waits until all goals are reached. The timeout is meant for one guest, so it starts again if some goals were reached within it.
func await(ctx context.Context, t module.Target, host string, goals []goal, timeout time.Duration) error {
	starting := lists.Filter(goals, func(g goal) bool { return g.state == "started" })
	defer moves.WatchHAServices(ctx, t, host, lists.Map(starting, func(g goal) string { return g.sid }))()
	left := slices.Clone(goals)
	check := func(ctx context.Context) error {
		s, err := read(ctx, t, host)
		if err != nil {
			return err
		}
		var missing []error
		left = slices.DeleteFunc(left, func(g goal) bool {
			why := g.missing(s)
			if g.state == "started" && errors.Is(why, errServiceFailed) {
				if down, exists := s.Guest(g.sid); exists {
					moves.RecordFailedStart(t, down.Node, guest.Named(down), why)
				}
			}
			missing = append(missing, why)
			return why == nil
		})
		if err = errors.Join(missing...); err == nil {
			return nil
		}
		if err = fmt.Errorf("%w (check: ha-manager status)", err); errors.Is(err, errServiceFailed) {
			return module.Fatal(err)
		}
		return err
	}
	for {
		before, name := len(left), fmt.Sprintf("the HA manager reports %s as %s", left[0].sid, left[0].state)
		if before > 1 {
			name = fmt.Sprintf("%d guests have reached their requested HA state", before)
		}
		err := t.WaitFor(ctx, module.Condition{Name: name, Timeout: timeout, Every: 2 * time.Second, Check: check})
		if len(left) == 0 || len(left) == before || ctx.Err() != nil || errors.Is(err, errServiceFailed) {
			return err
		}
	}
}

// missing says why the goal is not reached, or returns nil.
func (g goal) missing(s *ha.State) error {
	v, there := s.Service(g.sid)
	dropped := g.state == removed || g.state == "ignored"
	switch {
	case dropped && (!there || s.Manager.Disarmed != ""): // a disarmed manager drops it when it is armed again
		return nil
	case !there:
		return fmt.Errorf("the HA manager has not registered %s yet", g.sid)
	case dropped:
	case v.State == "error":
		return fmt.Errorf("%s is in state error on %s: %w", g.sid, v.Node, errServiceFailed)
	case g.state == "started" && v.State == "started":
		if why := s.Unconfirmed(g.sid); why != "" {
			return errors.New(why)
		}
		if !v.Running {
			return fmt.Errorf("%s is being started on %s", g.sid, v.Node)
		}
		return nil
	case g.state != "started" && v.State == "stopped":
		return nil
	}
	return fmt.Errorf("%s is in state %s on %s", g.sid, v.State, v.Node)
}
