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

// A run that is killed leaves its lease on the nodes until the lease expires. Only the machine that ran the process can know
// that the process is dead, and may release the lease earlier.

// Gone reports whether the owner of a lease is known to be dead: it ran on this machine, and no process has its journal locked.
func (c *Controller) Gone(o engine.Owner) bool {
	store, err := c.Store()
	if err != nil {
		return false
	}
	local, err := store.Info(o.Run)
	return err == nil && machineOf(o.Controller) == machineOf(c.Owner) && o.Holder == local.Holder && store.Dead(o.Run, o.Controller)
}

// Lease returns the holder of the lease on a host; nil if there is none, or if the host does not respond in time.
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

// releaseDeadLeases releases and reports the leases whose owners are Gone.
func (c *Controller) releaseDeadLeases(ctx context.Context, net Network, store *journal.Store, hosts []string) error {
	lockIfDead := func(o engine.Owner) (func(), bool) {
		if !c.Gone(o) {
			return nil, false
		}
		unlock, err := store.Bar(o.Run) // Block a resume of the run, which would otherwise lose its new lease.
		return unlock, err == nil
	}
	dead, err := lease.New(lease.Config{}).Reclaim(ctx, hosts, net.Conn, lockIfDead)
	for _, o := range dead {
		c.View.Info(fmt.Sprintf("released the lease of run %s (%s), which stopped without releasing it", o.Run, o.Runbook))
	}
	return err
}
