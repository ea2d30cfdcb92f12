package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// A host may accept the login but run no command, because sudo refuses or its shell is nologin. The lease cannot be taken
// on such a host. If the run can do without the host, this file excludes it as unreachable and takes the lease on the others.

// acquireGroupLease takes the lease for a group of hosts. mayExclude says which unreachable hosts the caller can do
// without. A run passes canContinueWithout.
func (e *Engine) acquireGroupLease(
	ctx context.Context, runbook string, g leaseGroup, connect Connect, mayExclude func(*transport.UnreachableError) bool,
) (Lease, error) {
	hosts := g.hosts
	for {
		lease, err := e.cfg.Locker.Acquire(ctx, e.owner(runbook), g.cluster, hosts, connect)
		_, heldByOtherRun := errors.AsType[*LockedError](err)
		if err == nil || heldByOtherRun || ctx.Err() != nil {
			return lease, err
		}
		excluded := lists.Filter(unreachableIn(err), mayExclude)
		remaining := hostsWithoutFailure(hosts, excluded)
		if len(remaining) == 0 || len(remaining) == len(hosts) { // No host is left, or none can be excluded.
			return nil, err
		}
		for _, failure := range excluded {
			e.links.exclude(failure)
		}
		hosts = remaining
	}
}

func hostsWithoutFailure(hosts []inventory.Host, failures []*transport.UnreachableError) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h inventory.Host) bool {
		return slices.ContainsFunc(failures, func(failure *transport.UnreachableError) bool { return failure.Host == h.Name })
	})
}

// unreachableIn returns every UnreachableError that err wraps or joins.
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

// canContinueWithout reports whether an unreachable host is one of the runbook's hosts, and no task (node) needs it.
func (b *book) canContinueWithout(failure *transport.UnreachableError) bool {
	needsHost := func(n *node) bool { return n.stopsRunWithout(failure.Host) }
	return slices.Contains(b.hosts, failure.Host) && !slices.ContainsFunc(b.nodes, needsHost)
}

// stopsRunWithout reports whether a task runs on the host or delegates to it, and its failure would end the run.
func (n *node) stopsRunWithout(host string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isDeselected() || n.task.OnFailure == Continue || n.keepsGoing() {
		return false
	}
	return slices.Contains(n.hosts, host) || slices.Contains(n.task.DelegatesOf(n.hosts...), host)
}
