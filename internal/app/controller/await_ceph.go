package controller

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/inventory"
)

// recoverWithin is how long Ceph's recovery is waited for.
const recoverWithin = 5 * time.Minute

// awaitCeph makes a resume wait for Ceph to recover from a reboot, as the run would have done without the
// interruption. A failed run has already waited.
func (s *session) awaitCeph(ctx context.Context, past event.History) error {
	if past.Ended && past.Status != event.Cancelled {
		return nil
	}
	for _, u := range append(interruptedChanges(past), past.Rebooted...) {
		if h, known := s.doc.Site.Host(u.Change.Host); known && h.Cluster != "" && u.Change.Action == module.Reboot {
			rebootDeadline := u.Since.Add(restartWithin)
			limit := min(recoverWithin, rebootDeadline.Sub(s.c.Now())) // negative after an old reboot, which means no wait
			// awaitNode polls until describeCephRecovery returns "", or the limit is reached.
			return s.awaitNode(ctx, h, limit, "was rebooting", u.Since, s.describeCephRecovery)
		}
	}
	return nil
}

// describeCephRecovery returns a message while placement groups are not clean. It returns "" if they are clean or
// cannot be read.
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
