package scripts

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lua"
)

// Run runs a command inside the guest. One that may change it is a change like that of host:run.
func (g *scriptGuest) Run(ctx context.Context, c lua.Command) (out lua.Output, err error) {
	if c.Mutates && g.c.perform == nil {
		return out, fmt.Errorf("%q may change the guest, and this script is read-only; use query() if the command only reads", OneLine(c))
	}
	d, err := g.locate(ctx)
	if err != nil {
		return out, err
	}
	g.remember(g.c.preview.apply(d))
	if !c.Mutates {
		return execute(ctx, g.c.connect, d, c)
	}
	if _, err := g.readIdle(ctx, isAnyJob); err != nil {
		return out, err
	}
	ran := false
	_, err = g.c.perform(ctx, g.node(), fmt.Sprintf("run-%d", g.id), func(ctx context.Context) (*guestChange, error) {
		if ran { // the command may have stopped the guest
			return nil, nil
		}
		d, err := g.read(ctx)
		if err == nil {
			err = canRun(d, c)
		}
		if err != nil {
			return nil, err
		}
		return &guestChange{
			Change: module.Change{
				ID: d.SID() + "/run", Host: d.Node, Action: module.Run, Imperative: true, Impact: module.Impact{Opaque: true},
				Summary: fmt.Sprintf("run in %s: %s", d, OneLine(c)), Shown: whole(fmt.Sprintf("run in %s: ", d), c),
			},
			apply: func(ctx context.Context, a actor) (err error) {
				if err := g.discardRestarts(ctx, a, d); err != nil {
					return err
				}
				ran = true
				if out, err = execute(ctx, a.Conn, d, c); err != nil {
					return err
				}
				return c.Succeed(ctx, out)
			},
		}, nil
	})
	if c.Check && out.Exit != 0 {
		return out, nil // the task has failed; guest:run raises the error in its own words
	}
	return out, err
}

func canRun(d guest.Detail, c lua.Command) error {
	switch {
	case !d.Running():
		return fmt.Errorf("%s is not running", d)
	case c.Mutates:
		return d.Busy()
	}
	return nil
}

func execute(ctx context.Context, connect connector, d guest.Detail, c lua.Command) (lua.Output, error) {
	if err := canRun(d, c); err != nil {
		return lua.Output{}, err
	}
	conn, err := connect(ctx, d.Node)
	if err != nil {
		return lua.Output{}, err
	}
	r, err := guest.Exec(ctx, conn, d, transport.Command{
		Argv: c.Argv, Script: c.Script, Stdin: []byte(c.Stdin.Reveal()), Mutates: c.Mutates, Timeout: c.Timeout,
		Sheltered: c.Mutates && d.Kind == guest.CT, // in a VM it is the agent's child, which nothing on the node ends
	})
	if err != nil {
		return lua.Output{}, fmt.Errorf("%s: %w", d, err)
	}
	return lua.Output{Stdout: string(r.Stdout), Stderr: string(r.Stderr), Exit: r.Exit}, nil
}
