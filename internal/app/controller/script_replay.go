package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// A Lua script cannot continue in the middle, so a resume runs it again from its first line. To avoid repeating work,
// each run logs the script's calls and their results in the journal. The resume replays finished calls from that log.
// Package replay implements the log; this file connects it to the session.

// interpretRecorded runs the script and records its calls, so that a resume can replay them.
func (s *scriptRun) interpretRecorded(ctx context.Context) error {
	log := s.newLog()
	if err := log.RecordReview(ctx); err != nil { // store which calls this resume skips or repeats, for later resumes
		return err
	}
	err := s.interpret(log.In(s.series.Context()))
	// When a run stops early, recordAnswers takes a snapshot of what the script's reads return at that moment. A resume
	// compares the hosts with it to recognise other people's changes. A resume that has changed nothing must not replace
	// the snapshot, or those changes would go unnoticed.
	resumed := s.past != nil
	if keepSnapshot := resumed && !log.HasBegun(); !keepSnapshot {
		s.series.AfterStop(s.recordAnswers)
	}
	return cmp.Or(err, earlierFailures(log.ReplayedFailures()))
}

// replayConfig returns the replay settings, with the calls that earlier processes of the run have recorded.
func (s *session) replayConfig() replay.Config {
	cfg := replay.Config{Seed: s.seed(), Redact: s.c.Secrets.Redact}
	if resumed := s.past != nil; resumed {
		cfg.Past = s.past.Calls
		cfg.Booted = s.booted
		cfg.Attended = !s.req.unattended()
		cfg.Edited = s.scriptWasEdited()
		cfg.SiteEdited = s.edited
		cfg.From = s.req.Place.From
		cfg.Postponed = s.postponed
	}
	if s.run != nil {
		cfg.Files = s.run // confidential results go to files in the run's local folder, not into the journal
	}
	return cfg
}

// scriptWasEdited reports whether a resume has another script or other inputs than its run had.
func (s *session) scriptWasEdited() bool {
	if s.req.Script.File != "" { // the file of `pxrun run` is not part of the site, and has its own digest
		return s.run.Meta().Extra[extraDigest] != s.scriptDigest
	}
	return s.edited
}

// writeBatch appends log entries to the journal, even if the run is being cancelled.
func (s *session) writeBatch(ctx context.Context, b replay.Batch) error {
	return s.bus.Emit(context.WithoutCancel(ctx), "", "", b)
}

// newLog creates the call log for this pass through the script.
func (s *scriptRun) newLog() *replay.Scope {
	cfg := s.replayConfig()
	cfg.Review = s.scriptReview // which earlier calls a resume skips or repeats
	// Tasks of the same name are numbered. Count the skipped ones too, so that later tasks keep their numbers.
	cfg.Skip = func(taskName string) { s.countTask(taskName) }
	if s.previews { // a preview writes no journal
		return replay.New(cfg)
	}
	if s.approvedPlan != nil && !s.req.approvesAnyPlan() {
		cfg.Planned = s.approvedPlan.clockReadings // the script sees the same times as in the approved plan
	}
	cfg.Write = s.writeBatch
	cfg.Warn = s.warn
	return replay.New(cfg)
}

// earlierFailures returns an error for the calls that failed before the run was interrupted. A failed call fails the run
// at its end even if the script has caught the error, and replaying the call must not turn that into a success.
func earlierFailures(lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%s failed before the run was interrupted. Resume again to retry", humanize.Few(slices.Compact(lines), 3))
}
