package lease

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// anybody stands for the run of whoever only looks. No run has this id.
const anybody = "nobody"

// looks bounds how many dead runs are found one behind the other on the same hosts.
const looks = 8

// Reclaim gives back the leases that dead runs hold on hosts. over tells whether a run is known to be over, and then keeps it from being
// taken up again until end is called. It returns whose leases were given back. A host that cannot be looked at is passed over, and so
// is a lease of somebody who may be alive. Where there is none, nothing is written.
func (l *Locker) Reclaim(ctx context.Context, hosts []string, connect engine.Connect, over func(engine.Owner) (end func(), ok bool)) ([]engine.Owner, error) {
	hosts = lists.SortedSet(hosts)
	looker := l.holding(anybody, []byte("{}"), connect)
	var dead []engine.Owner
	for range looks {
		errs := make([]error, len(hosts))
		each(len(hosts), func(i int) { _, errs[i] = looker.step(ctx, "look", hosts[i]) })
		found := len(dead)
		for _, err := range errs {
			other, ok := errors.AsType[*conflict](err)
			if !ok || slices.ContainsFunc(dead, func(o engine.Owner) bool { return o.Run == other.locked.Owner.Run }) {
				continue
			}
			end, ok := over(other.locked.Owner)
			if !ok {
				continue
			}
			was := l.holding(other.locked.Owner.Run, []byte("{}"), connect)
			was.holder = other.locked.Owner.Holder
			err := was.giveBack(ctx, reached(hosts, errs))
			end()
			if err != nil {
				return dead, err
			}
			dead = append(dead, other.locked.Owner)
		}
		if len(dead) == found {
			return dead, nil
		}
	}
	return dead, nil
}

// Holder is the lease that a run has on a host; nil if there is none. The error says why that is not known, or why the
// holder is not. Nothing is written.
func (l *Locker) Holder(ctx context.Context, host string, connect engine.Connect) (*engine.LockedError, error) {
	_, err := l.holding(anybody, []byte("{}"), connect).step(ctx, "look", host)
	if other, ok := errors.AsType[*conflict](err); ok {
		return other.locked, other.damage
	}
	return nil, err
}

// Stranded returns the run whose lease exists only in pmxcfs, and the time until that lease has expired on all nodes.
// A run leaves such a lease if it ends while the cluster has no quorum. The time is zero if a node cannot be read or
// has a lease of its own. Nothing is written.
func (l *Locker) Stranded(ctx context.Context, nodes []string, connect engine.Connect) (run string, left time.Duration) {
	looker := l.holding(anybody, []byte("{}"), connect)
	errs := make([]error, len(nodes))
	each(len(nodes), func(i int) { _, errs[i] = looker.step(ctx, "look", nodes[i]) })
	for _, err := range errs {
		other, held := errors.AsType[*conflict](err)
		switch {
		case err == nil:
		case !held || !other.inPmxcfs:
			return "", 0
		case other.left > left:
			run, left = other.locked.Owner.Run, other.left
		}
	}
	return run, min(left, l.cfg.TTL)
}

// reached are the hosts that answered.
func reached(hosts []string, errs []error) []string {
	var all []string
	for i, host := range hosts {
		if _, held := errors.AsType[*conflict](errs[i]); held || errs[i] == nil {
			all = append(all, host)
		}
	}
	return all
}
