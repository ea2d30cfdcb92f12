package controller

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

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
	s.scriptReview = replay.ReviewPast(s.replayConfig(), s.req.OnDoubt, s.replays, s.newTrialRunner(series.Context(), series))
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

// recordAnswers repeats the reads of a script that has stopped, so that its resume can recognise other people's changes.
func (s *session) recordAnswers(series *engine.Series) {
	ctx, cancel := context.WithTimeout(series.Context(), stopReadTime)
	defer cancel()
	cfg := s.replayConfig()
	cfg.Past = s.run.History().Calls
	cfg.Sleep = series.Target().Sleep
	cfg.Write = s.writeBatch
	_ = replay.RecordAnswers(ctx, cfg, s.newTrialRunner(ctx, series)) // without them, the resume compares with the first answers
}

// newTrialRunner returns a function that runs a trial: a silent pass through the script that changes nothing. A resume
// uses trials to compare the script's calls with the recorded calls.
func (s *session) newTrialRunner(ctx context.Context, series *engine.Series) replay.RunTrial {
	began := module.WallTime(series.Target())
	identities := &identity.Digester{Store: s.run}
	return func(root *replay.Scope) error {
		pass := s.newScriptRun(series)
		pass.previews = true
		pass.silent = true
		pass.trial = true
		pass.identities = identities
		tracker := &preview.Tracker{}
		pass.clock = preview.NewClock(tracker, began)
		root.OnSkip(func(stem string) { pass.countTask(stem) })
		return pass.interpret(root.In(tracker.In(ctx)))
	}
}

// trySteps stands for runSteps in a trial. Only a probe is planned; any other task is assumed to make a change.
func (s *scriptRun) trySteps(ctx context.Context, steps []engine.Step) (result engine.TaskResult, err error) {
	call := replay.CallOf(ctx)
	if call.IsProbe() {
		s.probing <- struct{}{} // a probe must not build on the plan of another probe
		defer func() { <-s.probing }()
		s.series.Forget()
		earlier := len(s.series.Planned().Tasks)
		result, err = s.series.Do(ctx, steps, nil)
		if runsCommands(&engine.Plan{Tasks: s.series.Planned().Tasks[earlier:]}) {
			err = errNoState
		}
	} else {
		result.Changed = true
		preview.Skip(ctx, preview.Effect{})
	}
	if result.Changed {
		s.changed.Add(1)
		_ = call.Begin(ctx, false) // a trial writes nothing
	}
	return result, err
}

// Lengths in the items of a resume, in characters.
const (
	maxItemText = 200
	itemContext = 60
)

// shortenItem masks an item, and cuts its values to the part that differs.
func (s *session) shortenItem(item resume.Item) resume.Item {
	mask := func(text string) []rune { return []rune(s.c.Secrets.RedactCommand(s.c.Secrets.Redact(text))) }
	before, now := mask(s.maskAnswer(item.Old)), mask(s.maskAnswer(item.New))
	same := 0
	for same < min(len(before), len(now)) && before[same] == now[same] {
		same++
	}
	from := max(same-itemContext, 0)
	item.Work = strings.ReplaceAll(excerptFrom(mask(item.Work), 0), "\n", " ")
	item.Old = excerptFrom(before, from)
	item.New = excerptFrom(now, from)
	return item
}

func excerptFrom(text []rune, from int) string {
	to := min(from+maxItemText, len(text))
	part := string(text[from:to])
	if from > 0 {
		part = "…" + part
	}
	if to < len(text) {
		part += "…"
	}
	return part
}
