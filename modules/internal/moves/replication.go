package moves

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// syncRaces is how often a move is repeated because a replication job has begun just before it.
const syncRaces = 2

// Syncing reports whether a replication job of a guest runs. A migration waits only ten seconds for it
// (reference §10). If that cannot be read, the lock of Proxmox VE still keeps the two apart.
func Syncing(ctx context.Context, t module.Target, g guest.Guest) bool {
	if len(g.Jobs) == 0 || g.Lock == "migrate" { // a migration runs the job itself
		return false
	}
	r, err := members.Try(ctx, t, g.Node, transport.Command{Script: storage.SyncingCommand, Timeout: time.Minute})
	if err != nil {
		return false
	}
	jobs, err := storage.ParseSyncing(r.Stdout)
	return err == nil && slices.ContainsFunc(jobs, func(j storage.JobState) bool { return j.Guest == strconv.Itoa(g.ID) })
}

// AwaitSync waits until no replication job of a guest runs.
func AwaitSync(ctx context.Context, t module.Target, g guest.Guest, limit time.Duration) error {
	if !Syncing(ctx, t, g) {
		return nil
	}
	return t.WaitFor(ctx, module.Condition{
		Name: "the replication of " + g.String() + " has finished", Timeout: limit, Every: 2 * time.Second,
		Check: func(ctx context.Context) error {
			if Syncing(ctx, t, g) {
				return errors.New("the replication is running (check: pvesr status on " + g.Node + ")")
			}
			return nil
		},
	})
}

// metSync reports whether a move that has failed may have found its guest's replication running.
func (m *Move) metSync(ctx context.Context, t module.Target, failed error) bool {
	if failed == nil || !m.Can() {
		return false
	}
	return m.lockedOut || (m.ByHA && Syncing(ctx, t, m.Guest))
}
