package moves

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/handback"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// HandBack plans the end of a ShutDown that has left a guest ignored by HA. state is its requested HA state afterwards.
// The guest's node must answer: one that is cut off may still run the guest, and has no watchdog for it.
func HandBack(ctx context.Context, t module.Target, g guest.Guest) (changes []module.Change, state string) {
	if g.Managed.State != "ignored" || t.Situation().Comparing || !t.Selected(g.Node) {
		return nil, g.Managed.State
	}
	after, state, err := interrupted(ctx, t, g, g.Node)
	if err != nil {
		t.Warn(g.Node, fmt.Sprintf("HA ignores %s and will not recover it. The cause may be an interrupted shutdown: %v", g, err))
	}
	if err != nil || state == "" {
		return nil, g.Managed.State
	}
	id := "ha/hand-back/" + g.SID()
	if forecast.Of(t).Changes(id) {
		return nil, state
	}
	return []module.Change{{
		ID: id, Host: g.Node, Action: module.Run,
		Summary: fmt.Sprintf("restore the HA state of %s to %s: an interrupted shutdown left the state set to ignored", g, state),
		Apply:   func(ctx context.Context, t module.Target) error { return handBack(ctx, t, g, after, state) },
	}}, state
}

// interrupted reads the mark of a shutdown, and chooses the HA state that stops nothing. Both are "" without a mark.
// host is the guest's node, unless that node has been reset.
func interrupted(ctx context.Context, t module.Target, g guest.Guest, host string) (after, state string, err error) {
	c := transport.Command{Script: `[ ! -e "$1" ] || cat "$1"`, Argv: []string{g.ShutdownMark()}, Timeout: time.Minute}
	r, err := members.Try(ctx, t, host, c)
	if err != nil {
		return "", "", err
	}
	mark, marked := handback.ParseMark(r.Out())
	if !marked {
		return "", "", r.Err(c)
	}
	running, err := members.Read(ctx, t, host, guest.ReadRunning)
	return mark.After, mark.State(running[g.ID] != ""), err
}

// finishShutdown follows the shutdown's job if that still runs on host, and else does its last step.
func finishShutdown(ctx context.Context, t module.Target, g guest.Guest, host, after, state string) error {
	c := handback.Command(g, state)
	r, err := t.Detach(ctx, host, module.Job{Name: g.ShutdownJob(after), ByName: true, Command: c, Timeout: time.Hour})
	if err == nil && r.Exit != guest.StillRuns { // the task's own shutdown says that
		err = r.Err(c)
	}
	return err
}

// handBack finishes the shutdown, and waits for the manager.
func handBack(ctx context.Context, t module.Target, g guest.Guest, after, state string) error {
	if err := finishShutdown(ctx, t, g, g.Node, after, state); err != nil {
		return err
	}
	return t.WaitFor(ctx, module.Condition{Name: "HA manages " + g.String(), Timeout: shutdownSlack, Check: func(ctx context.Context) error {
		s, err := ReadHA(ctx, t, g.Node)
		if err == nil {
			err = handback.Managed(s, g)
		}
		if errors.Is(err, handback.ErrFailed) {
			return module.Fatal(err)
		}
		return err
	}})
}
