package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A bad update may have reset a node just before its rollback. The plan would refuse that node, although it is back in a minute.

const (
	absentNodeWait  = 5 * time.Minute
	absentNodeEvery = 5 * time.Second
)

// awaitAbsentNodes waits until the silent nodes are members of the cluster again, and reports whether there were any. It waits
// neither for those in except, nor for those that may be offline. The plan judges the nodes that stay away.
func (e *Engine) awaitAbsentNodes(ctx context.Context, b *book, except []string) (waited bool) {
	cluster := b.rb.Cluster
	if cluster == nil || e.cfg.FindOffline == nil {
		return false
	}
	t := &target{e: e, b: b, n: b.nodes[0], hosts: b.inventory(cluster.Nodes)} // It only provides connections.
	accepted := checks.PolicyOf(e.cfg.Accepted, cluster.Name)
	absent := t.silentAmong(ctx, lists.Filter(cluster.Nodes, func(name string) bool {
		return !slices.Contains(except, name) && !accepted.WouldAllow(offlineNode{name: name}.problem())
	}))
	if len(absent) == 0 || ctx.Err() != nil {
		return false
	}
	e.tell(ctx, noStep, noHost, event.Warning{
		Text: "the rollback waits up to " + humanize.Span(absentNodeWait) + " for nodes that do not respond: " + strings.Join(absent, ", "),
	})
	for until := e.cfg.Clock.Now().Add(absentNodeWait); e.cfg.Clock.Now().Before(until) && e.cfg.Clock.Sleep(ctx, absentNodeEvery) == nil; {
		e.links.anew()
		if len(t.silentAmong(ctx, absent)) == 0 && len(e.cfg.FindOffline(ctx, cluster.Nodes, absent, t.Conn)) == 0 {
			break
		}
	}
	return true
}

// silentAmong runs a command on each node, because a connection may have died unnoticed. A node that rejects the login is running.
func (t *target) silentAmong(ctx context.Context, nodes []string) (silent []string) {
	failures := wait.All(nodes, t.e.cfg.Dials, func(name string) error {
		conn, err := t.Conn(ctx, name)
		if err == nil {
			_, err = conn.Run(transport.Afresh(ctx), transport.Command{Argv: []string{"true"}, Timeout: 20 * time.Second, Quiet: true})
		}
		return err
	})
	for i, err := range failures {
		if away, ok := errors.AsType[*transport.UnreachableError](err); err != nil && (!ok || !failedAtLogin(away)) {
			silent = append(silent, nodes[i])
		}
	}
	return silent
}

// awaitAbsentNodes is the wait of an automatic rollback. A node whose reboot has failed has had its time.
func (k *rollback) awaitAbsentNodes(ctx context.Context) (waited bool) {
	r := k.run
	ctx, stop := r.untilStopped(ctx)
	defer stop()
	return r.e.awaitAbsentNodes(ctx, r.b, lists.Filter(r.b.hosts, func(host string) bool {
		step, _ := r.droppedAt(host)
		failed := r.b.byPath(step)
		return failed != nil && failed.spec.Name == "reboot"
	}))
}

// isRollbackToApply reports whether a book is the built-in rollback, and its plan is about to be applied.
func (e *Engine) isRollbackToApply(b *book) bool {
	isBuiltInDowngrade := func(n *node) bool { return n.downgrades() && n.isInRollingBlock() && n.task.Procedure != "" }
	return (e.cfg.Command == "apply" || e.cfg.Command == "resume") && slices.ContainsFunc(b.nodes, isBuiltInDowngrade)
}
