package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// acquireGroupLease takes the lease for a group of hosts. A host may accept the login but run no command, because sudo
// refuses or its shell is nologin. If dispensable allows it, that host is excluded like an unreachable host, and the
// lease is taken without it.
func (e *Engine) acquireGroupLease(ctx context.Context, runbook string, g leaseGroup, connect Connect,
	dispensable func(*transport.UnreachableError) bool) (Lease, error) {
	for hosts := g.hosts; ; {
		lease, err := e.cfg.Locker.Acquire(ctx, e.owner(runbook), g.cluster, hosts, connect)
		if _, locked := errors.AsType[*LockedError](err); err == nil || locked || ctx.Err() != nil {
			return lease, err
		}
		away := lists.Filter(unreachableIn(err), dispensable)
		rest := slices.DeleteFunc(slices.Clone(hosts), func(h inventory.Host) bool {
			return slices.ContainsFunc(away, func(u *transport.UnreachableError) bool { return u.Host == h.Name })
		})
		if len(rest) == 0 || len(rest) == len(hosts) { // No host is left, or none can be excluded.
			return nil, err
		}
		for _, u := range away {
			e.links.exclude(u)
		}
		hosts = rest
	}
}

// unreachableIn collects the unreachable hosts of joined errors.
func unreachableIn(err error) (all []*transport.UnreachableError) {
	switch e := err.(type) { //nolint:errorlint // walks the tree itself: errors.As stops at the first
	case *transport.UnreachableError:
		return append(all, e)
	case interface{ Unwrap() error }:
		return unreachableIn(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			all = append(all, unreachableIn(inner)...)
		}
	}
	return all
}

// exclude marks a host as unreachable for the rest of the run. It returns false if the run has no link to the host.
func (l *links) exclude(why *transport.UnreachableError) bool {
	l.mu.Lock()
	k := l.byHost[why.Host]
	l.mu.Unlock()
	if k == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.err, k.excluded = why, true
	return true
}

// canContinueWithout reports whether a host has tasks, and all of them go on without it.
func (b *book) canContinueWithout(away *transport.UnreachableError) bool {
	isNeeded := func(n *node) bool { return n.stopsRunWithout(away.Host) }
	return slices.Contains(b.hosts, away.Host) && !slices.ContainsFunc(b.nodes, isNeeded)
}

// stopsRunWithout reports whether a task runs on the host or delegates to it, and its failure would end the run.
func (n *node) stopsRunWithout(host string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	isExcluded := n.left != "" // by --tags or --only
	if isExcluded || n.task.OnFailure == Continue || n.keepsGoing() {
		return false
	}
	return slices.Contains(n.hosts, host) || slices.Contains(n.task.DelegatesOf(n.hosts...), host)
}
