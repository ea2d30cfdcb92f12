package upgrade

import (
	"context"
	"fmt"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"slices"
	"sync"
)

// suspectMigrations keeps a drain from sending more guests to a node that may be unable to run them. Migrations run in
// parallel. When the Proxmox VE task of one fails, it takes time to find out what has happened to the guest, and to
// retry. That migration calls register at once. Every migration calls await before it starts, and so waits for the
// outcome.
type suspectMigrations struct {
	mu  sync.Mutex
	all []*suspectMigration
}

// suspectMigration is a migration whose task has failed. Its goroutine closes settled when the final outcome is known.
type suspectMigration struct {
	guest, target string
	settled       chan struct{}
	failed        bool // valid after settled is closed
}

func (d *suspectMigrations) register(migration *suspectMigration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(d.all, migration)
}

// await waits for the outcome of each suspect migration to target. It returns an error if any of them has really
// failed.
func (d *suspectMigrations) await(ctx context.Context, target string) error {
	d.mu.Lock()
	all := slices.Clone(d.all)
	d.mu.Unlock()
	for _, migration := range all {
		if migration.target != target {
			continue
		}
		select {
		case <-migration.settled:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if migration.failed {
			return fmt.Errorf("not started: the migration of %s to %s has just failed", migration.guest, target)
		}
	}
	return nil
}

// addAbsences adds to the simulation's input which nodes are absent, and which absences the policy tolerates.
func (w *world) addAbsences(s *rolling.Situation, policy checks.Policy) {
	s.Accepted = policy
	s.Absent = w.seen.Absent(s.Away)
	s.Tolerated = lists.Filter(w.Names(), func(node string) bool { return policy.Allows(s.AbsenceOf(node)) })
}
