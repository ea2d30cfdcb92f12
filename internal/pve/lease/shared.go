package lease

import (
	"context"
	"errors"
	"slices"
)

// A run may hold a cluster's lease several times: for its tasks, and for a change on the cluster's QDevice host. The hosts know
// only the run, so the first release would end the lease for all. This file leaves that to the last one.

// enter keeps a release from overtaking an acquisition that is not in l.held yet.
func (l *Locker) enter(ctx context.Context, run string) (leave func(), _ error) {
	stored, _ := l.busy.LoadOrStore(run, make(chan struct{}, 1))
	busy, _ := stored.(chan struct{})
	select {
	case busy <- struct{}{}:
		return func() { <-busy }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// sharedHosts are those on which another holding of the same run has the lease of h.
func (h *holding) sharedHosts() (shared []string) {
	for key := range h.l.held.Range {
		other, _ := key.(*holding)
		if other.run != h.run || other.holder != h.holder {
			continue
		}
		other.mu.Lock()
		for host := range other.taken {
			if h.covers(host) {
				shared = append(shared, host)
			}
		}
		other.mu.Unlock()
	}
	return shared
}

// leaveOthers gives back the hosts' own leases, except the shared ones, and keeps that of the cluster.
func (h *holding) leaveOthers(ctx context.Context, hosts, shared []string) error {
	ctx, done := context.WithTimeout(ctx, silence)
	defer done()
	errs := make([]error, len(hosts))
	each(len(hosts), func(i int) {
		if !slices.Contains(shared, hosts[i]) {
			_, errs[i] = h.step(ctx, "leave", hosts[i])
		}
	})
	return errors.Join(slices.DeleteFunc(errs, silent)...)
}
