package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// A Lua script cannot continue in the middle, so a resume runs it again from its first line. To avoid repeating work,
// each run logs the script's calls and their results in the journal. The resume replays finished calls from that log.
// Package replay implements the log; this file connects it to the session.

// interpretRecorded runs the script and records its calls, so that a resume can replay them.
func (s *scriptRun) interpretRecorded(ctx context.Context) error {
	log := s.newLog()
	if err := log.RecordReview(ctx); err != nil {
		return err
	}
	err := s.interpret(log.In(s.series.Context()))
	// If the script stops, its reads are repeated and recorded, so that a resume can recognise other people's changes.
	// A resume that has begun no change keeps the results from the previous stop.
	if resumed := s.past != nil; !resumed || log.HasBegun() {
		s.series.AfterStop(s.recordAnswers)
	}
	return cmp.Or(err, earlierFailures(log.ReplayedFailures()))
}

// replayConfig returns the replay settings, with the calls that earlier processes of the run have recorded.
func (s *session) replayConfig() replay.Config {
	cfg := replay.Config{Seed: s.seed(), Redact: s.c.Secrets.Redact}
	if s.past != nil {
		cfg.Past = s.past.Calls
		cfg.Attended = !s.req.unattended()
		cfg.Edited = s.edited
		if s.req.Script.File != "" { // a file of the command line is not among the site's sources
			cfg.Edited = s.run.Meta().Extra[extraDigest] != s.scriptDigest
		}
	}
	if s.run != nil {
		cfg.Files = s.run
	}
	return cfg
}

func (s *session) writeBatch(ctx context.Context, b replay.Batch) error {
	return s.bus.Emit(context.WithoutCancel(ctx), "", "", b)
}

// newLog makes the record of this pass through the script.
func (s *scriptRun) newLog() *replay.Scope {
	cfg := s.replayConfig()
	cfg.Review = s.scriptReview
	cfg.Skip = func(stem string) { s.countTask(stem) } // later tasks keep their numbers if one is skipped
	if s.previews {                                    // a preview writes no journal
		return replay.New(cfg)
	}
	if s.approvedPlan != nil && !s.req.approvesAnyPlan() {
		cfg.Planned = s.approvedPlan.readings // the script sees the same times as in the approved plan
	}
	cfg.Write = s.writeBatch
	cfg.Warn = func(text string) { _ = s.bus.Emit(context.Background(), "", "", event.Warning{Text: text}) }
	return replay.New(cfg)
}

// earlierFailures returns an error if the script caught failures before it was killed. They would have failed the
// original run, so they also fail the resume.
func earlierFailures(lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%s failed before the run was interrupted. Resume again to retry", humanize.Few(slices.Compact(lines), 3))
}

// plannedCall is the call of a script that has asked for a task of the plan.
type plannedCall struct {
	digest string
	preview.Certainty
}

// noteCall remembers which call of the script has asked for tasks, for the plan.
func (s *scriptRun) noteCall(ctx context.Context, call *replay.Call, paths ...string) {
	if call == nil || !s.previews {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range paths {
		s.calls[path] = plannedCall{call.Digest, preview.CertaintyOf(ctx)}
	}
}

// runsCommands reports whether a plan has a change that cannot tell by itself whether it is needed.
func runsCommands(p *engine.Plan) bool {
	isCommand := func(c module.Change) bool { return c.Impact.Opaque }
	return slices.ContainsFunc(p.Tasks, func(t engine.TaskPlan) bool {
		return slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool { return slices.ContainsFunc(h.Changes, isCommand) })
	})
}
