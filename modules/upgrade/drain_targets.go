package upgrade

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// suspectMigrations are the moves of a drain whose task has failed. It takes a while to see what has become of such a guest, and no
// other sets out for its target meanwhile.
type suspectMigrations struct {
	mu  sync.Mutex
	all []*suspectMigration
}

type suspectMigration struct {
	guest, target string
	settled       chan struct{}
	failed        bool // valid once it is settled
}

func (d *suspectMigrations) register(one *suspectMigration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(d.all, one)
}

// await waits for the doubts about a target, each of which ends with its move. It fails if one of those has.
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
