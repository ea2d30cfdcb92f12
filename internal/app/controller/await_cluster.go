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
	// membershipChangeTimeout is how long after it was begun a change of a cluster's members is waited for, its cluster included: a QDevice may take five minutes.
	membershipChangeTimeout = 6 * time.Minute
	// settleWithin is how long a cluster may take after the job's end to be quorate and complete.
	settleWithin = time.Minute
)

// newMembershipCheck makes a look at a cluster whose members runs were changing. It says what is still going on there: a job of the runs, and for some time
// after its end a cluster that has not settled. The connections are kept: a node that joins refuses new logins for some seconds.
func (s *session) newMembershipCheck(runs []string) func(context.Context, inventory.Host) string {
	var ended time.Time // when no job was at work any more
	return func(ctx context.Context, h inventory.Host) string {
		var mu sync.Mutex
		var jobs []detach.Left
		// The jobs of a node are listed before its state is read: the state is that after their end.
		states := pve.ReadCluster(ctx, s.together(h), pve.Options{Brief: true}, func(ctx context.Context, name string) (transport.Conn, error) {
			conn, err := s.net.Conn(ctx, name)
			if err != nil {
				return nil, err
			}
			left, _ := (&detach.Runner{}).List(ctx, conn) // a node that cannot list them is seen to be unwell by its state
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
