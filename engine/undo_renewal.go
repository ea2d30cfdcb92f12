package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/sourcegraph/conc"
)

// Some temporary changes expire by themselves, such as a silence in a monitoring system. A script can register a function
// with its undo that renews the change. This file calls that function periodically, until the work has ended.

// startRenewal starts the renewals for an undo of task n, unless they are running. It stores the function that ends them in
// u.renewals, where endRenewal finds it.
func (u *undos) startRenewal(n *node, o undo.Origin, req undo.Request) {
	u.mu.Lock()
	defer u.mu.Unlock()
	id := undoID(o)
	if u.renewals[id] != nil {
		return
	}
	ended := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	var renewing conc.WaitGroup
	renewing.Go(func() { u.renewUntilEnded(ctx, ended, n, o.Host, req) })
	u.renewals[id] = func() {
		defer cancel()
		close(ended)
		// Let a running renewal finish, because a cancelled request could arrive after the undo. If no undo can follow, as
		// after the loss of the lease, there is no reason to wait.
		if !u.mayRevert() {
			cancel()
		}
		renewing.Wait()
	}
}

// renewUntilEnded uses the real time rather than the engine's clock, as does the server on which the change expires.
func (u *undos) renewUntilEnded(ctx context.Context, ended <-chan struct{}, n *node, host string, req undo.Request) {
	for {
		select {
		case <-ended:
			return
		case <-time.After(req.Every):
		}
		if !u.mayRevert() {
			return
		}
		// guard turns a panic into an error, and conceal hides the error text of a sensitive task.
		if err := guard(n.spec.Name, func() error { return n.conceal(req.Renew(ctx)) }); err != nil {
			text := fmt.Sprintf("%s could not renew its temporary change, and will try again: %v", n.task.Name, err)
			u.r.e.tell(ctx, n.task.Path, host, event.Warning{Text: text})
		}
	}
}
