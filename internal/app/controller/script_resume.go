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
)

// Before a script is resumed, pxrun checks whether its finished work is still valid, because the script or the hosts
// may have changed. Package replay decides that from trials. Three terms build on each other:
//
//   - A preview executes a script, but only plans its tasks.
//   - A trial (a dry run, in package replay) is a silent preview that does not even plan them. It reveals the script's calls.
//   - A probe is the exception: a finished task that a trial does plan, to see whether its state is still in place.

// stopReadTime bounds the reads that are repeated when a script has stopped.
const stopReadTime = 30 * time.Second

// errNoState ends the probe of a task that declares no lasting state, such as a reboot.
var errNoState = errors.New("the task declares no state")

// reviewScript decides what the resume of a script does. It returns a *resume.DoubtError if a person must choose.
func (s *session) reviewScript(ctx context.Context) error {
	if s.past == nil || len(s.past.Calls) == 0 {
		return nil
	}
	series := s.engine.Preview(ctx, s.book)
	s.scriptReview = replay.ReviewPast(s.replayConfig(), s.req.OnDoubt, s.followsCrash, s.newTrialRunner(series.Context(), series))
	if err := series.EndPreview(ctx, &engine.Plan{}); err != nil {
		return Exit(engine.ExitInterrupted) // the report has said so
	}
	if refusal, ok := errors.AsType[*replay.OverwrittenError](s.scriptReview.Refusal); ok {
		refusal.Read = s.shortenItem(refusal.Read)
		return Fail(engine.ExitRefused, refusal)
	}
	s.scriptReview.Items = lists.Map(s.scriptReview.Items, s.shortenItem)
	return doubtError(&engine.Plan{Resume: s.scriptReview.Items})
}

// recordAnswers repeats the reads of a script that has stopped, and stores their output (the answers). Its resume can then
// recognise other people's changes.
func (s *session) recordAnswers(series *engine.Series) {
	ctx, cancel := context.WithTimeout(series.Context(), stopReadTime)
	defer cancel()
	cfg := s.replayConfig()
	cfg.Past = s.run.History().Calls
	cfg.Sleep = series.Target().Sleep
	cfg.Write = s.writeBatch
	_ = replay.RecordAnswers(ctx, cfg, s.newTrialRunner(ctx, series)) // without them, the resume compares with the first answers
}

// newTrialRunner returns a function that runs one trial.
func (s *session) newTrialRunner(ctx context.Context, series *engine.Series) replay.DryRunFunc {
	began := module.WallTime(series.Target())
	identities := &identity.Digester{Store: s.run} // fingerprints the arguments of probed tasks
	return func(root *replay.Scope) error {
		pass := s.newScriptRun(series)
		pass.previews = true
		pass.silent = true
		pass.trial = true
		pass.identities = identities
		tracker := &preview.Tracker{}
		pass.clock = preview.NewClock(tracker, began)
		// Tasks with the same name are numbered (file, file-2). A skipped task counts too, so that later ones keep their numbers.
		root.OnSkip(func(stem string) { pass.countTask(stem) })
		return pass.interpret(root.In(tracker.In(ctx)))
	}
}

// trySteps handles a task that the script calls in a trial. Only a probe is planned; any other task is assumed to make a change.
func (s *scriptRun) trySteps(ctx context.Context, steps []engine.Step) (result engine.TaskResult, err error) {
	call := replay.CallOf(ctx)
	if call.IsProbe() {
		// A probe must not assume the changes that another probe has planned. So probes run one at a time, and forget those.
		s.probing <- struct{}{}
		defer func() { <-s.probing }()
		s.series.Forget()
		earlier := len(s.series.Planned().Tasks)
		result, err = s.series.Do(ctx, steps, nil)
		if runsCommands(&engine.Plan{Tasks: s.series.Planned().Tasks[earlier:]}) {
			err = errNoState
		}
	} else {
		result.Changed = true
		preview.Skip(ctx, preview.Effect{}) // notes that the call was not executed
	}
	if result.Changed {
		s.changed.Add(1)
		const imperative = false
		_ = call.BeginChange(ctx, imperative) // marks the call as a change; cannot fail, since a trial writes no journal
	}
	return result, err
}
