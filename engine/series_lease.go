package engine

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// confirmer proves that a lease is held: see Lease.
type confirmer interface {
	Confirm(ctx context.Context, host string) error
}

// heldLeases are the leases of a Series by host: one for each cluster and for each host without one, taken when something
// is to be changed there for the first time.
type heldLeases map[string]Lease

// Confirm proves the lease of the host, or any of those that the task took if it has come to a host that is none of its own.
func (l heldLeases) Confirm(ctx context.Context, host string) error {
	if lease := l[host]; lease != nil {
		return lease.Confirm(ctx, host)
	}
	for _, lease := range l {
		return lease.Confirm(ctx, host)
	}
	return nil
}

// hold takes the leases that a book needs and that the series has not yet. They are kept until its end. Hosts that cannot be
// reached are left out: nobody can work on them.
func (s *Series) hold(going context.Context, b *book) (confirmer, error) {
	mine := heldLeases{}
	if s.e.cfg.Locker == nil {
		return mine, nil
	}
	s.holding <- struct{}{}
	defer func() { <-s.holding }()
	for _, g := range groups(s.rb.Site, b.leased()) {
		lease := s.leases[g.hosts[0].Name]
		if lease == nil {
			var err error
			if lease, err = s.acquire(going, g, b); err != nil {
				return nil, err
			}
		}
		for _, h := range g.hosts {
			if lease != nil {
				s.leases[h.Name], mine[h.Name] = lease, lease
			}
		}
	}
	return mine, nil
}

// acquire takes the lease of a group; nil if none of its hosts can be reached.
func (s *Series) acquire(going context.Context, g leaseGroup, b *book) (Lease, error) {
	there := s.e.reachable(going, s.rb.Site, []leaseGroup{{g.cluster, slices.Clone(g.hosts)}})[0]
	if len(there.hosts) == 0 {
		return nil, nil
	}
	var ahead atomic.Pointer[func(string) ([]command, int)]
	dispensable := func(away *transport.UnreachableError) bool {
		return runsNothing(away) && (!slices.Contains(b.leased(), away.Host) || b.canContinueWithout(away))
	}
	lease, err := s.e.await(going, func() (Lease, error) {
		return s.e.acquireGroupLease(s.work, s.rb.Name, there, s.e.connect(s.rb.Site, &ahead), dispensable)
	})
	if away, ok := errors.AsType[*transport.UnreachableError](err); ok && len(there.hosts) == 1 && dispensable(away) && s.e.links.exclude(away) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s.e.links.forget(everyHost) // what was read before the lease may have been changed by whoever held it
	s.release = append(s.release, s.e.keep(context.WithoutCancel(s.work), lease, func(lost error) { s.stop.stop(lost) }))
	return lease, nil
}

// runsNothing reports whether a host accepts the login but gives no shell. Only such a host is excluded for the rest of a series:
// a script may wait for one that is down.
func runsNothing(away *transport.UnreachableError) bool {
	return away.Phase == "become" || away.Phase == "shell"
}

// giveBack gives back all leases, and those that a killed process of the same run may have left: nobody else will before they run out.
func (s *Series) giveBack() {
	s.holding <- struct{}{}
	defer func() { <-s.holding }()
	if s.e.cfg.Past != nil && s.e.cfg.Locker != nil && s.stop.stopped() == nil {
		left := slices.DeleteFunc(slices.Clone(s.e.cfg.Past.Looked), func(host string) bool {
			return s.leases[host] != nil || slices.Contains(s.e.cfg.Postponed, host)
		})
		var ahead atomic.Pointer[func(string) ([]command, int)]
		for _, g := range s.e.reachable(s.work, s.rb.Site, groups(s.rb.Site, left)) {
			if len(g.hosts) == 0 {
				continue
			}
			lease, err := s.e.acquireGroupLease(s.work, s.rb.Name, g, s.e.connect(s.rb.Site, &ahead), runsNothing)
			if err == nil { // else it is not this run's any more
				s.release = append(s.release, s.e.keep(context.WithoutCancel(s.work), lease, func(error) {}))
			}
		}
	}
	for _, release := range slices.Backward(s.release) {
		release()
	}
	s.release = nil
}
