package upgrade

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// suspectMigrations holds a drain's migrations whose Proxmox VE task has failed. Finding out what happened to such a
// guest takes time. Meanwhile, no other migration to the same target starts.
type suspectMigrations struct {
	mu  sync.Mutex
	all []*suspectMigration
}

type suspectMigration struct {
	guest, target string
	settled       chan struct{}
	failed        bool // valid after settled is closed
}

func (d *suspectMigrations) register(one *suspectMigration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(d.all, one)
}

// await waits for the outcome of each suspect migration to target. It returns an error if any of them has really
// failed.
func (d *suspectMigrations) await(ctx context.Context, target string) error {
	d.mu.Lock()
	all := slices.Clone(d.all)
	d.mu.Unlock()
	for _, one := range all {
		if one.target != target {
			continue
		}
		select {
		case <-one.settled:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if one.failed {
			return fmt.Errorf("not started: the migration of %s to %s has just failed", one.guest, target)
		}
	}
	return nil
}
