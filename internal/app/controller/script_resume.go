package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua"
)

// A Lua script cannot continue in the middle, so a resume runs it again from its first line, and replays finished calls from a
// log in the journal. The script or the hosts may have changed since. Package replay decides what runs again, and learns which
// calls the script would make now from dry runs, which print and change nothing. This file connects that package to the session.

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
		cfg.HasCompletedSteps = len(s.past.Stages) > 0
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

// reviewScript decides what the resume of a script does, and stores that in s.scriptReview. It returns a *resume.DoubtError if a
// person must choose.
func (s *session) reviewScript(ctx context.Context) error {
	if s.past == nil || len(s.past.Calls)+len(s.past.Stages) == 0 && s.req.Place.From == "" {
		return nil
	}
	series := s.engine.Preview(ctx, s.book) // This series only plans the tasks that it gets.
	dryRun := s.newDryRunner(series.Context(), series)
	s.scriptReview = replay.ReviewPast(s.replayConfig(), s.req.OnDoubt, s.followsCrash, dryRun)
	if err := series.EndPreview(ctx, &engine.Plan{}); err != nil {
		return Exit(engine.ExitInterrupted) // The user has already seen a message.
	}
	// The resume is refused if it needs a value that the script has read and then overwritten.
	if refusal, ok := errors.AsType[*replay.OverwrittenError](s.scriptReview.Refusal); ok {
		refusal.Read = s.shortenItem(refusal.Read)
		return Fail(engine.ExitRefused, refusal)
	}
	if err := s.scriptReview.Refusal; err != nil {
		s.run.DiscardAttempt()
		return Invalid("cannot continue at %s: %w", s.req.Place.From, err)
	}
	s.scriptReview.Items = lists.Map(s.scriptReview.Items, s.shortenItem)
	return resume.RejectDoubts(s.scriptReview.Items)
}

const recordAnswersWithin = 30 * time.Second

// recordAnswers prepares that review when a script stops. It repeats the script's reads and stores their outputs (answers), so
// that the resume can tell the script's own changes from those that other people make afterwards.
func (s *session) recordAnswers(series *engine.Series) {
	ctx, cancel := context.WithTimeout(series.Context(), recordAnswersWithin)
	defer cancel()
	cfg := s.replayConfig()
	cfg.Past = s.run.History().Calls
	cfg.Sleep = series.Target().Sleep
	cfg.Write = s.writeBatch
	_ = replay.RecordAnswers(ctx, cfg, s.newDryRunner(ctx, series)) // without them, the resume compares with the first answers
}

// newDryRunner returns a function that executes the script once, as a dry run.
func (s *session) newDryRunner(ctx context.Context, series *engine.Series) replay.DryRunFunc {
	began := series.Target().WallTime()
	identities := &identity.Digester{Store: s.run} // It computes the digests of task arguments.
	return func(root *replay.Scope) error {
		pass := s.newScriptRun(series)
		pass.previews = true
		pass.silent = true
		pass.dryRun = true // This sends the script's tasks to dryRunSteps.
		pass.identities = identities
		tracker := &preview.Tracker{}
		pass.clock = preview.NewClock(tracker, began)
		// Tasks with the same name are numbered (file, file-2). A skipped task counts too, so that later ones keep their numbers.
		root.OnSkip(func(stem string) { pass.countTask(stem) })
		return pass.interpret(root.In(tracker.In(ctx)))
	}
}

// dryRunSteps handles a task that the script calls in a dry run. Normally the task is not even planned, and is assumed to make a
// change. Package replay marks a call as a probe if it wants to know whether the task's finished work is still in place.
func (s *scriptRun) dryRunSteps(ctx context.Context, steps []engine.Step) (result engine.TaskResult, err error) {
	call := replay.CallOf(ctx)
	if call.IsProbe() {
		s.probing <- struct{}{} // Probes share s.series, so only one runs at a time.
		defer func() { <-s.probing }()
		result, err = s.planProbedTask(ctx, steps)
	} else {
		result.Changed = true
		preview.Skip(ctx, preview.Effect{}) // Note that the call was not executed.
		// ReviewCall checks the results of earlier attempts at these steps. It runs after the script has ended, so it cannot use ctx.
		call.SetTaskReview(func() []resume.Item { return s.series.ReviewCall(call.In(s.series.Context()), steps) })
	}
	if result.Changed {
		s.changed.Add(1)
		const imperative = false
		_ = call.BeginChange(ctx, imperative) // Mark the call as a change. That cannot fail, since a dry run writes no journal.
	}
	return result, err
}

// errNoState says that a probe is impossible, because the host cannot show whether the task has run, as with a bare command.
var errNoState = errors.New("the task declares no state")

// planProbedTask plans a task against the hosts as they are now. A changed result means that its work is no longer in place.
func (s *scriptRun) planProbedTask(ctx context.Context, steps []engine.Step) (engine.TaskResult, error) {
	s.series.Forget() // Do not assume the changes that earlier probes have planned.
	countBefore := len(s.series.Planned().Tasks)
	result, err := s.series.Do(ctx, steps, nil)
	ownTasks := s.series.Planned().Tasks[countBefore:]
	if runsCommands(ownTasks) {
		return result, errNoState
	}
	return result, err
}

// scriptSteps keep the steps of a script in the journal.
type scriptSteps struct {
	run   *scriptRun
	begun map[string]time.Time // guarded by run.mu
}

// Begin begins a step, unless an earlier process of the run has been through it.
func (k *scriptSteps) Begin(ctx context.Context, name string) (lua.Value, bool, error) {
	s := k.run
	name = s.prefix + name
	s.mu.Lock()
	_, twice := k.begun[name]
	k.begun[name] = s.c.Now()
	s.mu.Unlock()
	if twice {
		return nil, false, fmt.Errorf("duplicate step name %q: results are recorded by name, so each step name must be unique", name)
	}
	scope := replay.Of(ctx)
	result, over := s.completedStep(scope, name)
	switch {
	case s.previews || (scope != nil && scope.InCompletedStep()):
		return result, over, nil
	case over:
		return result, true, s.bus.Emit(ctx, "", "", event.StageDone{Stage: name, Result: result, Before: true})
	}
	return nil, false, s.bus.Emit(ctx, "", "", event.StageStarted{Stage: name})
}

// completedStep gives the result of a step that an earlier process has completed, and whose work is still in place.
func (s *scriptRun) completedStep(scope *replay.Scope, name string) (result lua.Value, over bool) {
	if s.past == nil || (scope != nil && scope.IsReopened(name)) {
		return nil, false
	}
	result, over = s.past.Stages[name]
	return result, over
}

// End writes the result down, so that the step is not done again.
func (k *scriptSteps) End(ctx context.Context, name string, result lua.Value) error {
	s := k.run
	name = s.prefix + name
	if s.previews {
		return nil
	}
	if hidesSecret(result, s.c.Secrets.Redact) {
		return fmt.Errorf("the result of %q contains a secret, which must not be in the journal", name)
	}
	s.mu.Lock()
	at := k.begun[name]
	s.mu.Unlock()
	return s.bus.Emit(ctx, "", "", event.StageDone{Stage: name, Result: result, Duration: s.c.Now().Sub(at)})
}

// hidesSecret reports whether the journal would keep something else than the value, since texts of it are masked.
func hidesSecret(v lua.Value, redact func(string) string) bool {
	switch v := v.(type) {
	case string:
		return redact(v) != v
	case []lua.Value:
		return slices.ContainsFunc(v, func(item lua.Value) bool { return hidesSecret(item, redact) })
	case map[string]lua.Value:
		for name, item := range v {
			if redact(name) != name || hidesSecret(item, redact) {
				return true
			}
		}
	}
	return false
}
