package guarded

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// askToRevert spares the guards that can be reached the wait for their deadline, also after an interrupt.
func (r *run) askToRevert(ctx context.Context, why error) {
	line, _, _ := strings.Cut(why.Error(), "\n")
	_ = each(r.guarded(), func(n *node) error { // the others revert by themselves
		fresh := n.fresh != nil
		_, err := n.send(context.WithoutCancel(ctx), verb(r.id, "revert", line))
		if err != nil && fresh && n.fresh == nil { // the new login runs nothing, and the run's own connection may
			_, err = n.send(context.WithoutCancel(ctx), verb(r.id, "revert", line))
		}
		return err
	})
}

func (r *run) guarded() []*node {
	return lists.Filter(r.nodes, func(n *node) bool { return n.started })
}

// awaitGuards waits longer for a revert that is known to be running. One in /etc/pve may wait for quorum for ever.
func (r *run) awaitGuards(ctx context.Context) error {
	finished := func(ctx context.Context) error {
		return each(r.guarded(), func(n *node) error {
			if n.status.over() {
				return nil
			}
			if err := n.look(ctx, r.id); err != nil || n.status.over() {
				return err
			}
			return fmt.Errorf("%s: the guard (automatic revert) is %s", n.name, n.status.State)
		})
	}
	err := r.until(ctx, "the guard has finished", r.Within+revertTime, finished)
	slow := !r.shared() && r.nodes[0].status.State == reverting
	if slow && ctx.Err() == nil {
		return r.until(ctx, "the slow revert has finished", slowRevertTime, finished)
	}
	return err
}

// conclude waits for the end of all guards, and reports what they did. A confirmation whose answer was lost may have counted.
func (r *run) conclude(ctx context.Context, failure error) error {
	err := r.awaitGuards(ctx)
	stays := r.confirmed || r.nodes[0].status.State == kept
	r.reconnect(ctx, stays)
	switch {
	case stays && err != nil:
		return fmt.Errorf("the %s change is confirmed, but a guard (the process that reverts unconfirmed changes) has not finished: %w", r.Name, err)
	case stays:
		return nil
	case !r.begun || r.nodes[0].status.State == refused:
		return module.Untouched(fmt.Errorf("the %s change was not made: %w", r.Name, failure))
	case err == nil:
		err = r.verifyRevert(ctx)
	}
	answer := err == nil || !slices.ContainsFunc(r.nodes, func(n *node) bool { return n.fresh == nil || !n.status.over() })
	if _, cutOff := errors.AsType[*transport.UnreachableError](failure); cutOff && answer {
		failure = errors.New(failure.Error()) // the node answers again, and must not count as unreachable
	}
	failure = r.withRestart(failure)
	if err != nil {
		return fmt.Errorf("the %s change failed: %w\nThe revert could not be verified: %w\nCheck on the node's console: sh %s/%s/guard status",
			r.Name, failure, err, root, r.id)
	}
	failure = fmt.Errorf("the %s change failed and was reverted to the previous state: %w", r.Name, failure)
	return module.Untouched(&module.RevertedError{Cause: failure})
}

// whyRestarted is the reason that a guard records when it reverts at boot.
const whyRestarted = "the node restarted"

// withRestart adds that reason to a failure. If the boot outlasts the wait, the run itself has only seen a silent node.
func (r *run) withRestart(failure error) error {
	for _, n := range r.nodes {
		if n.status.Why == whyRestarted && !strings.Contains(failure.Error(), whyRestarted) {
			return fmt.Errorf("%s: %s: %w", n.name, whyRestarted, failure)
		}
	}
	return failure
}

// reconnect replaces the run's own connections where the trial has broken them.
func (r *run) reconnect(ctx context.Context, stays bool) {
	_ = each(r.guarded(), func(n *node) error {
		if !stays || n.moved == "" {
			n.t.Outside().Reconnect(n.name, "")
			return nil
		}
		n.t.Outside().Reconnect(n.name, n.moved)
		if h, _ := r.t.Site().Host(n.name); h.Address != n.moved && ctx.Err() == nil {
			r.t.Warn(n.name, fmt.Sprintf("%s is now at %s: update its address in the site before the next run", n.name, n.moved))
		}
		return nil
	})
}

func (r *run) verifyRevert(ctx context.Context) error {
	r.hangUp()
	err := r.until(ctx, "the previous state is restored", revertTime, func(ctx context.Context) error {
		err := r.holds(ctx, r.Reverted, false)
		if n := r.nodes[0]; r.Snapshot != "" && n.fresh != nil {
			return errors.Join(n.compare(ctx, r.id), err)
		}
		return err
	})
	return errors.Join(err, each(r.nodes, func(n *node) error {
		_, _ = n.send(ctx, verb(r.id, "seen")) // at worst the next plan tells of the revert again
		for _, file := range n.status.Edited {
			r.t.Warn(n.name, "the revert replaced a file that somebody had edited meanwhile; the edited version is saved as "+file)
		}
		if n.status.State == failed {
			return fmt.Errorf("%s: the old files were restored, but activating them failed: %s", n.name, strings.Join(n.status.Log, "; "))
		}
		return nil
	}))
}
