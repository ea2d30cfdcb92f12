package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc"
)

// A node that dies at work is waited for as long as a connection may be lost for other reasons, and not as long as the work may take.
const (
	lostAfter = 2 * time.Minute
	lostEvery = 10 * time.Second
)

// LostError says that a node that was at work is not in the cluster any more.
type LostError struct{ Node string }

func (e *LostError) Error() string {
	return fmt.Sprintf("the cluster has not seen %s for %s: the node is down or disconnected\n  check: pvecm status; "+
		"the console of %s\n  next: bring %s back, then pxrun resume", e.Node, humanize.Span(lostAfter), e.Node, e.Node)
}

// HungError says that /etc/pve does not answer on a node that has a part in some work, which hangs for as long.
type HungError struct{ Node string }

func (e *HungError) Error() string {
	return fmt.Sprintf("/etc/pve has not responded on %[1]s for %[2]s: commands there hang\n  check: systemctl status pve-cluster; "+
		"journalctl -u pve-cluster on %[1]s\n  next: systemctl restart pve-cluster on %[1]s, or reboot %[1]s if the restart hangs too; then pxrun resume",
		e.Node, humanize.Span(lostAfter))
}

// sign is one by which a wait for work is given up.
type sign struct {
	is  func(context.Context) bool
	why error
}

// WhileSeen does something that a node is at work on, and ends the wait with a LostError when the cluster has not seen that node for a
// while. What the cluster sees is asked of all its nodes, others first; where none answers, nothing is known, and the
// wait goes on.
func WhileSeen(ctx context.Context, t module.Target, others []string, node string, do func(context.Context) error) error {
	return while(ctx, t, do, seen(t, others, node))
}

// WhileAnswering is WhileSeen for work in which several nodes have a part. It also ends the wait, with a HungError, when /etc/pve has hung
// on one of them for a while.
func WhileAnswering(ctx context.Context, t module.Target, others, nodes []string, do func(context.Context) error) error {
	var signs []sign
	for _, node := range nodes {
		signs = append(signs, seen(t, others, node), sign{func(ctx context.Context) bool { return hangs(ctx, t, node) }, &HungError{node}})
	}
	return while(ctx, t, do, signs...)
}

func seen(t module.Target, others []string, node string) sign {
	return sign{func(ctx context.Context) bool { return unseen(ctx, t, others, node) }, &LostError{node}}
}

// while does something until a sign has lasted, and then gives the reason of that.
func while(ctx context.Context, t module.Target, do func(context.Context) error, signs ...sign) error {
	within, stop := context.WithCancelCause(ctx)
	var watch conc.WaitGroup
	defer watch.Wait()
	defer stop(nil)
	for _, s := range signs {
		watch.Go(func() {
			if lasts(within, t, s.is) {
				stop(s.why)
			}
		})
	}
	err := do(within)
	if why := context.Cause(within); err != nil && ctx.Err() == nil && why != nil {
		if lost, ok := errors.AsType[*LostError](why); ok {
			t.Record(lost.Node, module.NodeDown{
				Saw:  "the cluster has not seen the node for " + humanize.Span(lostAfter),
				Look: "the node's console or BMC", Next: "if the node is off or hangs, power it on again. Otherwise repair its network",
			})
		}
		return why
	}
	return err
}

// pause waits for the next look. After an interrupt the engine ends all waits, but what is under way is still waited for, and so is watched.
func pause(ctx context.Context, t module.Target) error {
	if err := t.Sleep(ctx, lostEvery); err == nil || ctx.Err() != nil {
		return err
	}
	timer := time.NewTimer(lostEvery)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// lasts waits until something has been so for a while.
func lasts(ctx context.Context, t module.Target, is func(context.Context) bool) bool {
	for away := time.Duration(0); away < lostAfter; {
		if pause(ctx, t) != nil {
			return false
		}
		asked := time.Now()
		if is(ctx) {
			away += lostEvery + time.Since(asked)
		} else {
			away = 0
		}
	}
	return ctx.Err() == nil
}

// hangs reports whether a read of /etc/pve on a node does not end. That a node cannot be asked says nothing about it.
func hangs(ctx context.Context, t module.Target, node string) bool {
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return false
	}
	r, err := conn.Run(ctx, transport.Command{Argv: []string{"timeout", "-k", "1", "5", "stat", "/etc/pve/local"}, Timeout: lostEvery})
	_, late := errors.AsType[*transport.TimeoutError](err)
	return late || err == nil && (r.Exit == 124 || r.Exit == 137) // ended by timeout, or killed
}

// unseen reports whether the cluster has lost a node. A node without quorum is believed only if no quorate one answers,
// as when one of two nodes has died.
func unseen(ctx context.Context, t module.Target, others []string, node string) bool {
	nodes := slices.DeleteFunc(Peers(t, others...), func(name string) bool { return name == node })
	if len(nodes) == 0 {
		return false
	}
	var missed atomic.Bool
	lost, err := Ask(ctx, append(nodes, node), func(ctx context.Context, name string) (bool, error) {
		r, err := Try(ctx, t, name, pve.MembersFile.Command(lostEvery))
		if err != nil {
			return false, err
		}
		m, err := pve.ParseMembers(r.Stdout)
		if err != nil {
			return false, err
		}
		if _, member := m.Member(node); m.Cluster == nil || !member {
			return false, fmt.Errorf("%s is not in a cluster with %s", name, node)
		}
		if !m.Cluster.Quorate {
			missed.CompareAndSwap(false, !m.Online(node))
			return false, fmt.Errorf("%s has no quorum", name)
		}
		return !m.Online(node), nil
	})
	return lost || err != nil && missed.Load()
}
