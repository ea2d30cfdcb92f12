package provision

import (
	"cmp"
	"net/netip"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// check does what needs no cluster: it listens for the old nodes, and looks at the backups.
func (r *recovery) check() error {
	if err := r.adoptTerms(); err != nil {
		return err
	}
	if err := cmp.Or(r.knowsGates(), r.oldClusterOff(r.t.Host().Name)); err != nil || r.t.Performing() {
		return err
	}
	r.noteLife()
	return r.preview()
}

func (r *recovery) oldClusterOff(from string) error {
	return stillAlive(r.ctx, r.t, oldCluster(r.OldNodes, from), r.Reused)
}

// oldCluster lists the old nodes as originals that one new node listens for.
func oldCluster(nodes []netip.Addr, from string) (old []original) {
	for _, ip := range nodes {
		old = append(old, original{name: "the old cluster", from: from, ips: []netip.Addr{ip}})
	}
	return old
}

// skippable tells how to go on without a guest.
func (r *recovery) skippable(refusal *module.Refusal, id int) *module.Refusal {
	if refusal.Override == "" {
		module.Offer(refusal, permit.List("except", id).Then(", to continue without this guest"))
	}
	return refusal
}
