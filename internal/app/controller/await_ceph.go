package controller

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/inventory"
)

// Suppose that a run reboots a Ceph node, and crashes or is cancelled before Ceph has recovered. The run would have waited for
// the recovery, so its resume does that too. The wait lasts at most recoverWithin, and ends once the reboot is older than
// restartWithin. Running out of time is not an error.

const recoverWithin = 5 * time.Minute

// awaitCeph waits if the past run has begun or completed the reboot of a cluster node. It reads Ceph on the first such node.
func (s *session) awaitCeph(ctx context.Context, past event.History) error {
	if endedByItself := past.Ended && past.Status != event.Cancelled; endedByItself {
		return nil
	}
	for _, begun := range append(goesOn(past), past.Rebooted...) {
		if host, known := s.doc.Site.Host(begun.Change.Host); known && host.Cluster != "" && begun.Change.Action == module.Reboot {
			limit := min(recoverWithin, begun.Since.Add(restartWithin).Sub(s.c.Now()))
			return s.awaitNode(ctx, host, limit, "was rebooting", begun.Since, s.describeCephRecovery)
		}
	}
	return nil
}

// describeCephRecovery returns the reason to keep waiting, or "" if the placement groups are clean or cannot be read.
func (s *session) describeCephRecovery(ctx context.Context, h inventory.Host) string {
	conn, err := s.net.Open(ctx, h)
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }() // it was only read
	c, err := ceph.ReadCluster(ctx, h.Name, conn)
	if err != nil || !c.Answers {
		return ""
	}
	if whyNotClean := c.Status.Clean(); whyNotClean != "" {
		return "Ceph has not recovered yet (" + whyNotClean + ")"
	}
	return ""
}
