package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file has the helpers with which the modules power_off, power_on and power_restore build their changes, and run
// commands on all nodes of a cluster.

// wholeCluster returns the nodes of the runbook's cluster, none of which may be left out.
func wholeCluster(t module.Target, gate string) ([]string, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	if out := slices.DeleteFunc(slices.Clone(t.Cluster().Nodes), t.Selected); len(out) > 0 {
		return nil, members.LeftOut(gate, out)
	}
	return t.Cluster().Nodes, nil
}

// powerStep returns one step of a cluster's stop or start. The change is imperative, so apply must verify its own
// outcome.
func powerStep(host, id, summary string, apply func(context.Context, module.Target) error) module.Change {
	return module.Change{
		ID: "power/" + id, Host: host, Action: module.Run, Summary: summary, Imperative: true, Apply: apply,
	}
}

// guestList names guests for a plan.
func guestList(guests []guest.Guest) string {
	return strings.Join(lists.Map(guests, guest.Guest.String), ", ")
}

// outputOf runs a command on a host and returns its output. what describes the command in errors.
func outputOf(ctx context.Context, t module.Target, host, what string, c transport.Command) (string, error) {
	r, err := members.Try(ctx, t, host, c)
	if err != nil {
		return "", fmt.Errorf("%s: %s: %w", host, what, err)
	}
	if r.Exit != 0 {
		return "", fmt.Errorf("%s: %s: %s", host, what, lastLine(r))
	}
	return string(r.Stdout), nil
}

// onEach calls do for all nodes in parallel, with a timeout.
func onEach(ctx context.Context, nodes []string, within time.Duration, do func(ctx context.Context, node string) error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return errors.Join(wait.All(nodes, len(nodes), func(node string) error { return do(ctx, node) })...)
}

// runOnEach runs one command on all nodes at once.
func runOnEach(ctx context.Context, t module.Target, nodes []string, what string, c transport.Command) error {
	return onEach(ctx, nodes, c.Timeout+time.Minute, func(ctx context.Context, node string) error { return runOn(ctx, t, node, what, c) })
}

// forGuestsByNode calls do for each guest. Nodes are processed in parallel, and the guests of one node in order.
func forGuestsByNode(ctx context.Context, guests []guest.Guest, do func(context.Context, guest.Guest) error) error {
	var nodes []string
	for _, g := range guests {
		nodes = lists.SortedSet(nodes, []string{g.Node})
	}
	return onEach(ctx, nodes, 24*time.Hour, func(ctx context.Context, node string) (err error) {
		for _, g := range guests {
			if g.Node == node && ctx.Err() == nil {
				err = errors.Join(err, do(ctx, g))
			}
		}
		return errors.Join(err, ctx.Err())
	})
}

func nooutCommand(verb string) transport.Command {
	return transport.Command{Script: ceph.Program + " osd " + verb + " noout", Mutates: true, Timeout: time.Minute}
}

// setHAState sets the requested HA state of the guest sid, such as vm:100. The command runs on the node via.
func setHAState(ctx context.Context, t module.Target, via, sid, state string) error {
	c := transport.Command{Argv: []string{"ha-manager", "set", sid, "--state", state}, Timeout: time.Minute}
	_, err := members.Run(ctx, t, via, "set "+sid+" to "+state, c)
	return err
}
