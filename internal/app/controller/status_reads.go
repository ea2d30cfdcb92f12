package controller

import (
	"context"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// `pxrun status` has three phases that need partly the same data: the health check, the readiness check (a plan of the
// next upgrade), and the forecast of failures. This file lets each phase reuse the reads of the phase before it.

// readsOfHealthAndPlan lists the reads whose results the readiness check reuses from the health check. It excludes
// "id", which has the node's clock, and "guests", which must match the guests' configurations.
func readsOfHealthAndPlan() []frame.Read {
	node := slices.DeleteFunc(pve.NodeReads(), func(r frame.Read) bool { return r.Name == "id" || r.Name == "guests" })
	return slices.Concat(node, health.ReusableReads(), packages.BootReads(), packages.ESPReads(), boot.PendingReads(),
		[]frame.Read{major.UnfinishedRead})
}

// sharedReads caches command results of the readiness check, so that predictFailures need not run the commands again.
type sharedReads struct {
	dial    engine.Connect
	answers sync.Map // of transport.Result, by sharedRead
}

type sharedRead struct{ host, script string }

// connectRecording returns a connection that runs every command, and caches the results for predictFailures.
func (r *sharedReads) connectRecording(ctx context.Context, host string) (transport.Conn, error) {
	conn, err := r.dial(ctx, host)
	if err != nil {
		return nil, err
	}
	return recordingConn{conn, r, host}, nil
}

func (r *sharedReads) answer(host string, c transport.Command) (transport.Result, bool) {
	stored, _ := r.answers.Load(sharedRead{host, c.Script})
	result, known := stored.(transport.Result)
	return result, known
}

func (r *sharedReads) keepAnswer(host string, c transport.Command, result transport.Result) {
	if len(c.Argv) == 0 && c.Stdin == nil {
		r.answers.Store(sharedRead{host, c.Script}, result)
	}
}

// connectCached returns a connection that runs only the commands whose answers are not known yet.
func (r *sharedReads) connectCached(ctx context.Context, host string) (transport.Conn, error) {
	conn, err := r.dial(ctx, host)
	if err != nil {
		return nil, err
	}
	return cachedConn{recordingConn{conn, r, host}}, nil
}

type recordingConn struct {
	transport.Conn
	reads *sharedReads
	host  string
}

// Run implements transport.Conn.
func (c recordingConn) Run(ctx context.Context, command transport.Command) (transport.Result, error) {
	result, err := c.Conn.Run(ctx, command)
	if err == nil {
		c.reads.keepAnswer(c.host, command, result)
	}
	return result, err
}

// Batch implements transport.Conn.
func (c recordingConn) Batch(ctx context.Context, commands []transport.Command) ([]transport.Result, error) {
	results, err := c.Conn.Batch(ctx, commands)
	if err == nil {
		for i, result := range results {
			c.reads.keepAnswer(c.host, commands[i], result)
		}
	}
	return results, err
}

type cachedConn struct{ recordingConn }

// Run implements transport.Conn.
func (c cachedConn) Run(ctx context.Context, command transport.Command) (transport.Result, error) {
	if result, known := c.reads.answer(c.host, command); known {
		return result, nil
	}
	return c.recordingConn.Run(ctx, command)
}
