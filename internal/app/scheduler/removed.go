package scheduler

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// If a schedule is removed from the site while it has a run, and that run's controller dies, nobody would look at its
// claim again, although a node may still be out of service. An internal job, the sweep, finds and reports such claims.
//
// Each job has a cursor, a local file NAME.json with its progress. A sweep is requested when a tick finds the cursor
// of a schedule that the site no longer has, or when a worker sees such a schedule's claim on the board.

// sweepPrefix begins the names of these jobs. The site's own schedules cannot have such a name.
const sweepPrefix = "removed@"

func isSweep(sch schedule.Schedule) bool { return strings.HasPrefix(sch.Name, sweepPrefix) }

// sweepJob returns the internal job that cleans up a cluster's claims of schedules that were renamed, removed or moved
// to another cluster. The job is due as long as its cursor file exists.
func sweepJob(cluster string) schedule.Schedule {
	return schedule.Schedule{Name: sweepPrefix + cluster, Cluster: cluster, Location: time.UTC}
}

// sweepJobs returns a sweep for each board. Like outboxes, there is one per cluster, and one for hosts without a cluster.
func (s *Scheduler) sweepJobs() []schedule.Schedule {
	return lists.Map(s.outboxJobs(), func(box schedule.Schedule) schedule.Schedule { return sweepJob(box.Cluster) })
}

// requestSweep makes a cluster's sweep due by creating its cursor.
func requestSweep(dir, cluster string, now time.Time) error {
	_, err := loadOrCreateCursor(dir, sweepJob(cluster), now)
	return err
}

func (s *Scheduler) hasSchedule(name, cluster string) bool {
	return slices.ContainsFunc(s.doc.Schedules, func(d runbooks.Schedule) bool { return d.Name == name && d.Cluster == cluster })
}

// updateSweeps replaces the cursors of removed schedules by sweeps, and lists all that are due. It connects to nothing.
func (s *Scheduler) updateSweeps(dir string, now time.Time) ([]schedule.Schedule, error) {
	files, err := os.ReadDir(dir)
	for _, file := range files {
		name, isCursor := strings.CutSuffix(file.Name(), ".json")
		if !isCursor || strings.Contains(name, "@") { // only internal jobs have an @ in their names
			continue
		}
		var c cursor
		path := filepath.Join(dir, file.Name())
		text, _ := os.ReadFile(path) // loadOrCreateCursor reports it if the schedule exists
		if json.Unmarshal(text, &c) != nil || s.hasSchedule(name, c.cluster()) {
			continue
		}
		sweepErr := requestSweep(dir, c.cluster(), now)
		if sweepErr == nil {
			sweepErr = removeCursor(dir, name)
		}
		err = errors.Join(err, sweepErr)
	}
	return slices.DeleteFunc(s.sweepJobs(), func(sch schedule.Schedule) bool {
		_, statErr := os.Stat(filepath.Join(dir, sch.Name+".json"))
		requested := statErr == nil
		return !requested || len(s.hosts(sch.Cluster)) == 0
	}), err
}

// removedClaims names the schedules that have a claim on the worker's board, but are not in the site.
func (w *worker) removedClaims(b *schedule.Board) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.Schedules)), func(name string) bool {
		return b.Entry(name).Claim == nil || w.hasSchedule(name, w.sch.Cluster)
	})
}

// sweepRemovedClaims records and reports the dead runs of removed schedules. It does not resume them, because the site
// no longer declares them. The job stays due while such a claim exists.
func (w *worker) sweepRemovedClaims(ctx context.Context, dir string) error {
	defer func() {
		if w.outbox.Due() {
			w.outbox.Flush(ctx)
		}
	}()
	b, now, err := w.board.Read(ctx)
	if err != nil {
		return err
	}
	names := w.removedClaims(b)
	for _, name := range names {
		if claim := b.Entry(name).Claim; claim.Abandoned(now) {
			gone := *w // acts for the removed schedule; with a removalReason, takeOver only records the outcome
			gone.sch.Name, gone.removalReason = name, "the site of "+w.controller.Owner+" does not have this schedule any more"
			_, takeoverErr := gone.takeOver(ctx, *claim)
			err = errors.Join(err, takeoverErr)
		}
	}
	// Hosts without a cluster use their board only while they have a schedule. Once the last one is removed, a flush no longer
	// sees the messages on that board.
	boardIsUnused := w.outbox.Shared == nil
	mayHaveMessages := len(b.Outbox.Waiting) > 0 || len(names) > 0 // takeOver may have just posted some
	if boardIsUnused && mayHaveMessages {
		err = errors.Join(err, w.collectMessages(ctx))
	}
	if err != nil || len(names) > 0 {
		return err
	}
	return removeCursor(dir, w.sch.Name)
}

// collectMessages moves the board's messages to this machine's local outbox.
func (w *worker) collectMessages(ctx context.Context) error {
	var items []outbox.Item
	err := w.board.Update(ctx, func(b *schedule.Board, _ time.Time) error {
		items, b.Outbox.Waiting = b.Outbox.Waiting, nil
		return nil
	})
	if err == nil {
		w.outbox.Post(items...)
	}
	return err
}
