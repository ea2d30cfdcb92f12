package controller

import (
	"context"
	"fmt"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/lease"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The readiness check plans a hypothetical upgrade to find obstacles early. During a real run, the check would mistake
// drained and rebooting nodes for obstacles, so it stops as soon as it finds a lease.

// runningError reports that the readiness check was cancelled because a run is in progress.
type runningError struct{ run string }

// Error implements error.
func (e runningError) Error() string { return "run " + e.run + " has not finished" }

// connectUnlessLeased reads each host's lease before it lends the first connection. If a run holds the lease, or the
// lease is not understood, it calls cancel, which must end planning.
func connectUnlessLeased(planning context.Context, cancel context.CancelCauseFunc, connect engine.Connect) engine.Connect {
	var checked sync.Map // of channels that are closed after the check, by host
	return func(ctx context.Context, host string) (transport.Conn, error) {
		conn, err := connect(ctx, host)
		if err != nil {
			return nil, err
		}
		stored, begun := checked.LoadOrStore(host, make(chan struct{}))
		done, _ := stored.(chan struct{})
		if !begun {
			holder, err := lease.New(lease.Config{}).Holder(planning, host, connect)
			if unknown := forms.EssentialUnreadIn(err).Err(); unknown != nil {
				cancel(fmt.Errorf("cannot read the lease on %s: %w", host, unknown))
			} else if holder != nil {
				cancel(runningError{holder.Owner.Run})
			}
			close(done)
		}
		<-done // planning bounds the wait
		return conn, context.Cause(planning)
	}
}
