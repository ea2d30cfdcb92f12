package storage

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/vfs"
)

// lockGuest takes the lock that keeps a guest's replication and migration apart.
func (n *Node) lockGuest(ctx context.Context, vmid int, patience time.Duration) (unlock func(), err error) {
	boot := n.n.Machine().BootID()
	take := func() bool {
		n.w.mu.Lock()
		defer n.w.mu.Unlock()
		free := n.guestLocks[vmid] != boot
		n.guestLocks[vmid] = boot
		return free
	}
	for ; !take(); patience -= time.Second {
		if patience <= 0 {
			return nil, fmt.Errorf("can't lock file '/var/lock/pve-manager/pve-migrate-%d' - got timeout", vmid)
		}
		if err := n.w.cluster.Clock().Sleep(ctx, time.Second); err != nil {
			return nil, err
		}
	}
	return func() {
		n.w.mu.Lock()
		defer n.w.mu.Unlock()
		if n.guestLocks[vmid] == boot {
			delete(n.guestLocks, vmid)
		}
	}, nil
}

// replicateLocked runs a job unless its guest migrates. That is no failure in its state.
func (n *Node) replicateLocked(ctx context.Context, v *vfs.View, j job) error {
	unlock, err := n.lockGuest(ctx, j.guest, 2*time.Second)
	if err != nil {
		return err
	}
	defer unlock()
	if g, _ := guest(v, j.guest); g.node != n.n.Name() {
		return fmt.Errorf("guest '%d' is not on local node", j.guest)
	}
	return n.replicate(ctx, v, j)
}

func jobTo(jobs []job, vmid int, target string) (job, bool) {
	return lists.Find(jobs, func(j job) bool { return j.guest == vmid && j.target() == target })
}

// Migrating runs the migration of a replicated guest under its lock. move calls sync to run the job to the target, if
// there is one. A live migration without such a job mirrors the disks, which lose their snapshots.
func (w *World) Migrating(
	ctx context.Context, vmid int, from, to string, live bool, move func(sync func() error) error,
) error {
	n := w.node(from)
	unlock, err := n.lockGuest(ctx, vmid, 10*time.Second)
	if err != nil {
		return err
	}
	defer unlock()
	v := n.n.Machine().FS.View
	jobs, _ := readJobs(v)
	if j, ok := jobTo(jobs, vmid, to); ok {
		return move(func() error { return n.replicate(ctx, v, j) })
	}
	err = move(func() error { return nil })
	if g, _ := guest(v, vmid); live && g.node == to {
		w.diverge(vmid)
	}
	return err
}

func (w *World) diverge(vmid int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		for _, v := range n.held {
			v.diverged = v.diverged || v.vmid == vmid
		}
	}
}
