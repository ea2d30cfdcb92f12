package upgrade

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// A drain migrates guests to the other nodes, its targets. This file deals with two kinds of target that may be unable to take
// guests: a node that is absent before the drain, and a node to which a migration has just failed.

// addAbsences completes s, the input for the simulation of a drain. Absent gets the nodes that are down or do not answer.
// Tolerated gets the nodes whose absence the user has accepted, for example with --accept offline:pve3.
func (w *world) addAbsences(s *rolling.Situation, policy checks.Policy) {
	s.Accepted = policy
	s.Absent = w.seen.Absent(s.Away)
	s.Tolerated = lists.Filter(w.Names(), func(node string) bool { return policy.Allows(s.AbsenceOf(node)) })
}

// suspectMigrations holds back the migrations to a target that is in doubt. Migrations run in parallel:
//
//  1. The Proxmox VE task that migrates VM 100 to pve2 fails. Its goroutine calls register at once.
//  2. That goroutine finds out what has happened to the VM, and may retry. This takes time.
//  3. Meanwhile, the migration of VM 101 to pve2 waits in await. It does not start if that of VM 100 has really failed.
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
