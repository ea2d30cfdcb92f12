package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// syncRaces is how often a move is repeated because a replication job has begun just before it.
const syncRaces = 2

// recentSync is the interval of the default schedule. A container is down while its migration copies what has changed
// since the last sync, so an older replica is stale, even if its own schedule allows that age.
const recentSync = 15 * time.Minute

// FirstSyncLimit bounds the copy of one guest's whole disks.
const FirstSyncLimit = 24 * time.Hour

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

// FindStaleReplica returns the replica that is not current and that a running guest's migration to a node would sync. A
// container is down for that sync. A VM runs on, so its disabled job is left to the migration.
func FindStaleReplica(ctx context.Context, t module.Target, site *guest.Site, g guest.Guest, to string) (guest.Replica, bool) {
	job, replicated := g.JobTo(to)
	runs, known := site.Runs(g)
	if !replicated || (known && !runs) || g.Lock == "migrate" || (job.Disabled && g.Kind == guest.VM) {
		return guest.Replica{}, false
	}
	r := ReadReplica(ctx, t, site.Storages, g, to, g.Node)
	if r.State == guest.Current && g.Kind != guest.VM && r.Age > recentSync {
		r.State, r.Why = guest.Old, "the container would be down while all changes since the last sync are copied"
	}
	if job.Disabled {
		r.Problem = disabledJobProblem(g, r, to)
	}
	return r, r.State != guest.Current
}

// disabledJobProblem is named after the job, because each migration reverses a job's direction. The replica's name on either
// node accepts it too, and so do the guest's other jobs, since HA may choose another target. It does not stop a rollback,
// whose upgrade has met the same job.
func disabledJobProblem(g guest.Guest, r guest.Replica, target string) checks.Problem {
	onTarget := r.Problem
	onTarget.Node = target
	causes := []checks.Problem{r.Problem, onTarget}
	for _, job := range g.Jobs {
		causes = append(causes, checks.Problem{Check: "replication", Subject: job.ID})
	}
	return checks.Problem{Check: "replication", Subject: r.Job.ID, Causes: causes, Repairable: true}
}

// RefuseReplica refuses to migrate a guest because of its replica.
func RefuseReplica(g guest.Guest, r guest.Replica) *module.Refusal {
	refusal := &module.Refusal{
		Host: g.Node, Gate: "migrate " + g.String(), Saw: r.String(), Want: "a current replica, since a migration runs the job too",
		Look: "pvesr status; cat /var/log/pve/replicate/" + r.Job.ID, Fix: "fix the cause, then run: pvesr run --id " + r.Job.ID,
	}
	if r.Job.Disabled {
		refusal.Fix = "enable the job: pvesr enable " + r.Job.ID
	}
	return refusal
}

// SyncReplica makes a guest's replica on a node current while the guest still runs, and leaves no job of the guest running.
func SyncReplica(ctx context.Context, t module.Target, site *guest.Site, g guest.Guest, to string, limit time.Duration) error {
	if err := AwaitSync(ctx, t, g, limit); err != nil {
		return err
	}
	r, stale := FindStaleReplica(ctx, t, site, g, to)
	if !stale {
		return nil
	}
	refusal := RefuseReplica(g, r)
	if r.Job.Disabled {
		if refused := accept.RefuseProblem(t, accept.PolicyOf(t), r.Problem, refusal); refused != nil {
			return refused
		}
		return nil
	}
	failed, err := runSync(ctx, t, g, r.Job, to, limit)
	if err != nil || failed == nil {
		return err
	}
	return fmt.Errorf("%s keeps running on %s, because its replication job %s failed: %w\n  check: %s\n"+
		"  next: %s. A guest with the policy \"shutdown\" needs no migration",
		g, g.Node, r.Job.ID, failed, refusal.Look, refusal.Fix)
}

// RunSync runs one of a guest's replication jobs now.
func RunSync(ctx context.Context, t module.Target, g guest.Guest, job guest.Job, limit time.Duration) error {
	failed, err := runSync(ctx, t, g, job, job.Target, limit)
	return cmp.Or(err, failed)
}

// runSync returns the job's own error as failed, and that of the wait as err.
func runSync(ctx context.Context, t module.Target, g guest.Guest, job guest.Job, to string, limit time.Duration) (failed, err error) {
	sync := transport.Command{Argv: []string{"pvesr", "run", "--id", job.ID}, Mutates: true, Timeout: limit}
	err = t.WaitFor(ctx, module.Condition{
		Name: "replication job " + job.ID + " has synced " + g.String() + " to " + to, Timeout: limit, Every: 2 * time.Second,
		Check: func(ctx context.Context) error {
			failed = members.Do(ctx, t, g.Node, sync)
			if failed != nil && (members.Locked(failed.Error()) || strings.Contains(failed.Error(), "start time before last sync")) {
				return failed // The scheduler is running this job or another, or has just done so.
			}
			return nil
		},
	})
	return failed, err
}

// metSync reports whether a move that has failed may have found its guest's replication running.
func (m *Move) metSync(ctx context.Context, t module.Target, failed error) bool {
	if failed == nil || !m.Can() {
		return false
	}
	return m.lockedOut || (m.ByHA && Syncing(ctx, t, m.Guest))
}
