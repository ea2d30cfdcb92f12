package controller

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

const (
	// membershipChangeTimeout limits the wait for a change of cluster membership and for the cluster to settle, counted
	// from the start of the change. A QDevice may take five minutes.
	membershipChangeTimeout = 6 * time.Minute
	// settleWithin is how long a cluster may take after the job's end to be quorate and complete.
	settleWithin = time.Minute
)

// newMembershipCheck returns a check for a cluster whose membership the given runs were changing. The check returns a
// reason to keep waiting, or "": a job is still running, or has just ended and the cluster has not settled.
// Connections are reused, because a joining node refuses new logins for some seconds.
func (s *session) newMembershipCheck(runs []string) func(context.Context, inventory.Host) string {
	var ended time.Time // when the check first found no running job
	return func(ctx context.Context, h inventory.Host) string {
		var mu sync.Mutex
		var jobs []detach.Left
		// List a node's jobs before reading its state, so that the state includes the effect of finished jobs.
		states := pve.ReadCluster(ctx, s.together(h), pve.Options{Brief: true}, func(ctx context.Context, name string) (transport.Conn, error) {
			conn, err := s.net.Conn(ctx, name)
			if err != nil {
				return nil, err
			}
			left, _ := (&detach.Runner{}).List(ctx, conn) // the node's state reveals such a failure
			mu.Lock()
			defer mu.Unlock()
			jobs = append(jobs, left...)
			return conn, nil
		})
		if i := slices.IndexFunc(jobs, func(j detach.Left) bool { return j.State == detach.Running && slices.Contains(runs, j.Run) }); i >= 0 {
			ended = time.Time{}
			return fmt.Sprintf("the job %q is still running", jobs[i].Name)
		}
		now := s.c.Now()
		if ended.IsZero() {
			ended = now
		}
		if now.Sub(ended) >= settleWithin {
			return ""
		}
		return pve.Unsettled(states, h.Name)
	}
}
