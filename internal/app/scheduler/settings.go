package scheduler

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/runbooks"
)

// Suppose that a person approves Saturday's upgrade on Thursday, and somebody adds a hook to the site on Friday. The approval
// must not cover that edit. The request for approval therefore stores fingerprints: a hash for each setting, such as "var.size".
// This file computes them, and package schedule compares them again before the run.
//
// In an upgrade in waves, only the first wave asks, and its approval covers the settings of all waves. The request is gone by
// the time the later waves start. saveApproval therefore keeps one hash for each cluster, and checkApproval compares it.

// loadApprovalSettings sets w.sch.Settings if the schedule needs an approval, or if a controller with other files has
// requested one.
func (w *worker) loadApprovalSettings(ctx context.Context, e *schedule.Entry) {
	needsApproval, isRequested := w.sch.Approval != nil, e.Question != nil
	if (needsApproval || isRequested) && w.sch.Settings == nil {
		w.sch.Settings = w.readApprovalSettings(ctx, w.sch)
	}
}

// readApprovalSettings reads what an approval of the schedule covers: its own fingerprints, and one more for each cluster of a
// later wave. It reads no secrets, and connects to nothing.
func (s *Scheduler) readApprovalSettings(ctx context.Context, sch schedule.Schedule) *schedule.Settings {
	fingerprints := s.readFingerprints(ctx, sch)
	for _, other := range s.doc.Schedules {
		if reliesOnApprovalOf(other.Schedule, sch) {
			fingerprints["the settings of cluster "+other.Cluster] = hashWithArguments(s.doc.ScheduleSettings(other), other.Schedule)
		}
	}
	// A request of an older release has no fingerprints. It is valid only if it is newer than the last edit.
	return &schedule.Settings{Fingerprints: fingerprints, Edited: s.lastEditOfSite()}
}

// readFingerprints loads the site as the run would, because only that evaluates the hooks and the arguments.
func (s *Scheduler) readFingerprints(ctx context.Context, sch schedule.Schedule) map[string]string {
	doc, problems, err := s.controller.Read(ctx, s.Request(sch), controller.WithoutSecrets)
	if err != nil || problems.HasErrors() { // the run fails for the same reason, and reports it
		doc = s.doc
	}
	return doc.ScheduleSettings(runbooks.Schedule{Schedule: sch})
}

// reliesOnApprovalOf reports whether two schedules are waves of the same upgrade, of which only first asks for an approval.
func reliesOnApprovalOf(later, first schedule.Schedule) bool {
	sameUpgrade := later.Wave != nil && later.Family == first.Family
	return sameUpgrade && first.Approval != nil && later.Approval == nil
}

func (s *Scheduler) lastEditOfSite() (last time.Time) {
	siteFiles := s.doc.Names
	for _, file := range slices.Concat(siteFiles, s.siteRequest.VarFiles) {
		if info, err := os.Stat(file); err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}

// saveApproval stores the hashes of all clusters on the board, when an approved run of the first wave begins.
func (w *worker) saveApproval(ctx context.Context) error {
	hashByCluster := map[string]string{}
	for _, sch := range w.members {
		hashByCluster[sch.Cluster] = hashWithArguments(w.readFingerprints(ctx, sch), sch)
	}
	return w.board.Update(ctx, func(b *schedule.Board, _ time.Time) error {
		b.SetApproved(w.sch.Name, hashByCluster)
		return nil
	})
}

// checkApproval returns a hold, which blocks the run, if the hash of the worker's cluster differs from the saved one.
// r lists the clusters in the order of their waves.
func (w *worker) checkApproval(ctx context.Context, r schedule.Rollout) schedule.Hold {
	startedByPerson := w.selectedClusters != nil
	if needsApproval := !startedByPerson && r[0].Approval != nil; !needsApproval {
		return schedule.Hold{}
	}
	own := r[w.memberIndex()]
	return r.ApprovalHold(own, hashWithArguments(w.readFingerprints(ctx, w.sch), w.sch))
}

// hashWithArguments adds a schedule's runbook, cluster and arguments to its fingerprints, and returns one hash of them all.
func hashWithArguments(fingerprints map[string]string, sch schedule.Schedule) string {
	fingerprints["arguments"] = sch.Terms()
	return hashOf(fingerprints)
}

func hashOf(fingerprints map[string]string) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendf(nil, "%q", fingerprints)))
}
