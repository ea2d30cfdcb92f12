package controller

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/pve/lease"
)

// Gone reports whether the process of a run that holds a lease is known to be over: it was one of this machine, and nobody holds its journal.
func (c *Controller) Gone(o engine.Owner) bool {
	store, err := c.Store()
	if err != nil {
		return false
	}
	local, err := store.Info(o.Run)
	return err == nil && machineOf(o.Controller) == machineOf(c.Owner) && o.Holder == local.Holder && store.Dead(o.Run, o.Controller)
}

// Lease is the lease that a run has on a host; nil if there is none, or the host does not say so in time.
func (c *Controller) Lease(ctx context.Context, net Network, host string) *engine.LockedError {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	holder, _ := lease.New(lease.Config{}).Holder(ctx, host, net.Conn) // a run reports the error when it takes the lease
	return holder
}

// awaitStrandedLease lets a rollback wait for the lease of a run that ended while the cluster had no quorum. Nobody can
// delete that lease. Ignoring it would be unsafe: it would end the rollback as soon as quorum returns.
func (s *session) awaitStrandedLease(ctx context.Context) error {
	if !s.isRollback() {
		return nil
	}
	reading, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	run, left := lease.New(lease.Config{}).Stranded(reading, s.book.Cluster.Nodes, s.net.Conn)
	if left == 0 {
		return nil
	}
	s.c.View.Info(fmt.Sprintf("waiting %s until the lease of run %s expires: that run could not remove it from /etc/pve", left, run))
	if engine.SystemClock().Sleep(ctx, left+time.Second) != nil {
		return Exit(engine.ExitInterrupted)
	}
	return nil
}

// machineOf is the host of user@host. Under sudo several users share a state folder.
func machineOf(owner string) string { return owner[strings.LastIndex(owner, "@")+1:] }

// reclaim gives back the leases of runs of this machine that ended without doing so, and tells of each.
func (c *Controller) reclaim(ctx context.Context, net Network, store *journal.Store, hosts []string) error {
	over := func(o engine.Owner) (func(), bool) {
		if !c.Gone(o) {
			return nil, false
		}
		end, err := store.Bar(o.Run) // until it is given back: who resumes the run meanwhile would lose it
		return end, err == nil
	}
	dead, err := lease.New(lease.Config{}).Reclaim(ctx, hosts, net.Conn, over)
	for _, o := range dead {
		c.View.Info(fmt.Sprintf("released the lease of run %s (%s), which stopped without releasing it", o.Run, o.Runbook))
	}
	return err
}
