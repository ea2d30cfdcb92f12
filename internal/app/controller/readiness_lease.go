package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/lease"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The readiness check plans a hypothetical upgrade to find obstacles early. During a real run, the check would mistake
// drained and rebooting nodes for obstacles, so it stops as soon as it finds a lease.

// runningError reports that the readiness check was cancelled because a run is in progress.
type runningError struct{ run string }

// Error implements error.
func (e runningError) Error() string { return "run " + e.run + " has not finished" }

// connectUnlessLeased wraps connect, so that each host's lease is read before anybody uses a connection to that host.
// planning is the context of the whole readiness check, and cancel cancels it. From then on, the wrapper returns the cause
// of the cancellation as its error.
func connectUnlessLeased(planning context.Context, cancel context.CancelCauseFunc, connect engine.Connect) engine.Connect {
	var leaseReads sync.Map // For each host, it has a channel that is closed when the lease has been read.
	return func(ctx context.Context, host string) (transport.Conn, error) {
		conn, err := connect(ctx, host)
		if err != nil {
			return nil, err
		}
		// The first caller for a host reads the lease, and the other callers wait for that read.
		stored, isLaterCaller := leaseReads.LoadOrStore(host, make(chan struct{}))
		leaseWasRead, _ := stored.(chan struct{})
		if !isLaterCaller {
			cancelIfLeased(planning, cancel, connect, host)
			close(leaseWasRead)
		}
		<-leaseWasRead
		return conn, context.Cause(planning)
	}
}

// cancelIfLeased calls cancel if a run holds the lease on a host, or if the host's answer cannot be parsed. It ignores
// other errors.
func cancelIfLeased(ctx context.Context, cancel context.CancelCauseFunc, connect engine.Connect, host string) {
	holder, err := lease.New(lease.Config{}).Holder(ctx, host, connect)
	if refusal, isUnread := errors.AsType[*module.Refusal](err); isUnread {
		cancel(fmt.Errorf("cannot read the lease on %s: %w", host, refusal))
	} else if holder != nil {
		cancel(runningError{holder.Owner.Run})
	}
}
