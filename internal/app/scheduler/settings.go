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

// A schedule can require a person's approval some time before it runs. That approval must not cover later edits of the
// site, such as another hook or argument. The request for approval therefore stores fingerprints (a hash for each
// setting), which are compared again before the run. With waves, only the first wave asks, and its approval covers the
// settings of all waves.
//
// The board has two forms of them:
//
//   - The request has each fingerprint (readApprovalSettings), so that a message can name the edited setting.
//   - When the first wave starts, one hash per cluster (readSettingsHash) is stored for the later waves.

// readApprovalSettings reads what an approval of the schedule covers. It reads no secrets, and connects to nothing.
func (s *Scheduler) readApprovalSettings(ctx context.Context, sch schedule.Schedule) *schedule.Settings {
	settings := &schedule.Settings{Fingerprints: s.readFingerprints(ctx, sch)}
	for _, other := range s.doc.Schedules {
		laterWave := sch.Approval != nil && other.Approval == nil && other.Wave != nil // only the first wave's schedules have an Approval
		if laterWave && other.Family == sch.Family {                                   // the approval of the first wave covers this cluster too
			fingerprints := s.doc.ScheduleSettings(other)
			fingerprints["arguments"] = other.Terms() // the runbook, cluster and arguments as a text
			settings.Fingerprints["the settings of cluster "+other.Cluster] = hashOf(fingerprints)
		}
	}
	// A request of an older release has no fingerprints. It is valid only if it is newer than the last edit.
	siteFiles := s.doc.Names
	for _, file := range slices.Concat(siteFiles, s.siteRequest.VarFiles) {
		if info, err := os.Stat(file); err == nil && info.ModTime().After(settings.Edited) {
			settings.Edited = info.ModTime()
		}
	}
	return settings
}

// readFingerprints loads the site as the run would, because only that evaluates the hooks and the arguments.
func (s *Scheduler) readFingerprints(ctx context.Context, sch schedule.Schedule) map[string]string {
	doc, problems, err := s.controller.Read(ctx, s.Request(sch), controller.WithoutSecrets)
	if err != nil || problems.HasErrors() { // the run fails for the same reason, and reports it
		doc = s.doc
	}
	return doc.ScheduleSettings(runbooks.Schedule{Schedule: sch})
}

// loadApprovalSettings sets w.sch.Settings if the schedule needs an approval, or if a controller with other files has
// requested one.
func (w *worker) loadApprovalSettings(ctx context.Context, e *schedule.Entry) {
	needed := w.sch.Approval != nil || e.Question != nil
	if needed && w.sch.Settings == nil {
		w.sch.Settings = w.readApprovalSettings(ctx, w.sch)
	}
}

// readSettingsHash returns one hash of the settings and the schedule's own arguments.
func (s *Scheduler) readSettingsHash(ctx context.Context, sch schedule.Schedule) string {
	fingerprints := s.readFingerprints(ctx, sch)
	fingerprints["arguments"] = sch.Terms()
	return hashOf(fingerprints)
}

// saveApproval stores the settings of all waves, because the request is gone by the time the later waves start.
func (w *worker) saveApproval(ctx context.Context) error {
	settings := map[string]string{}
	for _, m := range w.members {
		settings[m.Cluster] = w.readSettingsHash(ctx, m)
	}
	return w.board.Update(ctx, func(b *schedule.Board, _ time.Time) error {
		b.SetApproved(w.sch.Name, settings)
		return nil
	})
}

// checkApproval returns a hold, which blocks the run, if the worker's settings differ from the approved ones. A manual
// start needs no approval.
func (w *worker) checkApproval(ctx context.Context, r schedule.Rollout) schedule.Hold {
	startedByPerson := w.selectedClusters != nil
	if startedByPerson || r[0].Approval == nil {
		return schedule.Hold{}
	}
	return r.ApprovalHold(r[w.memberIndex()], w.readSettingsHash(ctx, w.sch))
}

func hashOf(fingerprints map[string]string) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendf(nil, "%q", fingerprints)))
}
