package guarded

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/iter"
)

// errEarly is a proof that has found nothing wrong, sooner than a fault would show.
var errEarly = errors.New("waiting for corosync to detect any failed link")

// recoveryTime is how long something may stay worse than before, while links come up and the cluster forms again.
const recoveryTime = 20 * time.Second

// Before is what worked on some nodes before a change: quorum, corosync's links, Ceph, and the bridge ports of guests.
type Before struct {
	nodes  []string
	health []health
	since  []time.Duration // the nodes' uptimes at the first look of Prove
	// sleep waits on the run's clock, which also limits the proof: in a rehearsal it is faster than the uptimes.
	sleep func(context.Context, time.Duration) error
	slept bool // corosync has had its time
}

// Baseline reads what works on nodes now. Call it in Apply, right before Run.
func Baseline(ctx context.Context, t module.Target, nodes ...string) (*Before, error) {
	b := &Before{nodes: nodes, sleep: t.Sleep}
	var err error
	b.health, err = b.read(func(i int) (health, error) {
		conn, err := t.Conn(ctx, nodes[i])
		if err != nil {
			return health{}, err
		}
		h, err := readHealth(ctx, conn, nil)
		if err != nil || len(h.osds) == 0 {
			return h, err
		}
		return readHealth(ctx, conn, h.osds)
	})
	return b, err
}

func (b *Before) read(one func(i int) (health, error)) ([]health, error) {
	return iter.Mapper[string, health]{MaxGoroutines: len(b.nodes)}.MapErr(b.nodes, func(node *string) (health, error) {
		h, err := one(slices.Index(b.nodes, *node))
		if err != nil {
			err = fmt.Errorf("%s: cannot read the state of the cluster: %w", *node, err)
		}
		return h, err
	})
}

// compare returns the present state, and an error if it is worse.
func (b *Before) compare(ctx context.Context, fresh map[string]transport.Conn) ([]health, error) {
	now, err := b.read(func(i int) (health, error) {
		conn, ok := fresh[b.nodes[i]]
		if !ok {
			return health{}, module.Fatal(errors.New("the node is not part of the change"))
		}
		return readHealth(ctx, conn, b.health[i].reached)
	})
	if err != nil {
		return nil, err
	}
	for i, h := range now {
		if err := h.worseThan(b.health[i]); err != nil {
			return now, fmt.Errorf("%s: %w", b.nodes[i], err)
		}
	}
	return now, nil
}

// Prove is the Proof that all is as good as before, and has been for as long as corosync needs to notice a dead link.
func (b *Before) Prove(ctx context.Context, fresh map[string]transport.Conn) error {
	now, err := b.compare(ctx, fresh)
	var early time.Duration
	for i, h := range now {
		if len(b.since) == i {
			b.since = append(b.since, h.uptime)
		}
		waited, notice := h.uptime-b.since[i], b.health[i].notice()
		if err != nil && waited > notice+recoveryTime {
			return module.Fatal(err)
		}
		early = max(early, notice-waited)
	}
	if err != nil || early == 0 || b.slept {
		return err
	}
	b.slept = b.sleep(ctx, early) == nil
	return errEarly
}

// Reverted is the Proof that all is as good as before again.
func (b *Before) Reverted(ctx context.Context, fresh map[string]transport.Conn) error {
	_, err := b.compare(ctx, fresh)
	return err
}
