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

// A node joins or leaves a cluster in a background job, which continues if the run is interrupted. A resume or a
// release first waits for that job and for the cluster: session.awaitNodes polls the check of this file.

const (
	// membershipChangeTimeout is awaitNodes' limit for the whole wait, including settleWithin. It is counted from the start
	// of the change. A QDevice may take five minutes.
	membershipChangeTimeout = 6 * time.Minute
	// settleWithin is how long a cluster may take after the job's end to be quorate and complete.
	settleWithin = time.Minute
)

// newMembershipCheck returns a check for a cluster whose membership the given runs were changing. The check returns a
// reason to keep waiting, or "": a job is still running, or has just ended and the cluster has not settled.
func (s *session) newMembershipCheck(runs []string) func(context.Context, inventory.Host) string {
	var ended time.Time // when the check first found no running job
	return func(ctx context.Context, h inventory.Host) string {
		states, jobs := s.readStatesAndJobs(ctx, h)
		for _, job := range jobs {
			if job.State == detach.Running && slices.Contains(runs, job.Run) {
				ended = time.Time{}
				return fmt.Sprintf("the job %q is still running", job.Name)
			}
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

// readStatesAndJobs reads the nodes of h's cluster in parallel, with the background jobs that runs have left on them.
// It lists a node's jobs before reading its state, so that the state includes the effect of finished jobs.
func (s *session) readStatesAndJobs(ctx context.Context, h inventory.Host) (states []pve.NodeState, jobs []detach.Left) {
	var mu sync.Mutex
	connectAndListJobs := func(ctx context.Context, name string) (transport.Conn, error) {
		conn, err := s.net.Conn(ctx, name) // reused, because a joining node refuses new logins for some seconds
		if err != nil {
			return nil, err
		}
		onNode, _ := (&detach.Runner{}).List(ctx, conn) // if the node does not answer, its state has the error too
		mu.Lock()
		defer mu.Unlock()
		jobs = append(jobs, onNode...)
		return conn, nil
	}
	clusterNodes := s.together(h)
	states = pve.ReadCluster(ctx, clusterNodes, pve.Options{Brief: true}, connectAndListJobs)
	return states, jobs
}
