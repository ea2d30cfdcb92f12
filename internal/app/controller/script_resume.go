package controller

import (
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a Lua script writes a file and then fails. Before the resume, somebody may edit the script, or the file on the
// host. Package replay looks for such differences, and decides what runs again. To learn which calls the script would make now,
// it executes the script in dry runs, which print nothing and change nothing. This file provides those dry runs.

// reviewScript decides what the resume of a script does, and stores that in s.scriptReview. It returns a *resume.DoubtError if a
// person must choose.
func (s *session) reviewScript(ctx context.Context) error {
	if s.past == nil || len(s.past.Calls) == 0 && s.req.Place.From == "" {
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
	began := module.WallTime(series.Target())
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
