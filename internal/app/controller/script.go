package controller

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
)

// scriptRun is a runbook in Lua under way. It is what the script's functions lead to; the changes are the engine's.
type scriptRun struct {
	*session
	script *lua.Script
	digest string // of its text
	id     string // of the run; "" if nothing is recorded
	past   *event.History
	series *engine.Series

	mu    sync.Mutex
	names map[string]int // how many tasks have begun of each name, steps included
	notes scriptNotes

	binding sync.Mutex // one call of bindBlocks at a time

	asking sync.Mutex // one question at a time
	all    bool       // the answer to all further ones is yes

	unasked sync.Once // warns of requests that nobody has approved
}

// scriptLimits are for scripts that wait for hours and do little themselves. Time is the user's.
func scriptLimits(o Script) lua.Limits {
	return lua.Limits{Time: o.Timeout, Steps: 2_000_000_000, Memory: 1 << 30, Output: 64 << 20}
}

// interpret runs the script and ends the run.
func (s *scriptRun) interpret(ctx context.Context) error {
	s.signals.SetWorking(true)
	defer s.signals.SetWorking(false)
	s.series = s.engine.Begin(ctx, s.book)
	result, err := s.script.Run(s.series.Context(), lua.Call{
		Limits: scriptLimits(s.req.Script), Seed: seed(s.id), API: lua.Declare(s.environment()),
		Globals: map[string]lua.Value{"args": told(s.req.Script.Words), "checking": s.req.Script.Check},
		Print:   s.print,
	})
	if err == nil {
		if err = s.verdict(result.Verdict); err != nil {
			err = fmt.Errorf("%s: %w", s.script.Name, err)
		}
	}
	if err != nil && !errors.Is(err, engine.ErrInterrupted) {
		_ = s.bus.Emit(ctx, "", "", event.Warning{Text: err.Error()})
	}
	for _, text := range s.notes.warnings(err) {
		s.note(text)
	}
	if s.req.Script.Check && (err == nil || !s.series.Planned().Empty()) { // that there is nothing to do nobody knows after an error
		plan := s.series.Planned()
		plan.ErrorsCaught = err == nil
		if shown := s.showPlan(plan); shown != nil && err == nil {
			err = shown
		}
	}
	summary, err := s.series.End(ctx, err)
	code := engine.ExitCode(summary, err)
	if err == nil && s.req.Script.Check {
		code = s.series.Planned().ExitCode(true)
	}
	if err != nil {
		return Fail(code, &ScriptError{err})
	}
	return Exit(code)
}

// verdict is what pass, retry and fail mean where nobody waits for an answer.
func (s *scriptRun) verdict(v *lua.Verdict) error {
	switch {
	case v == nil:
		return nil
	case v.Outcome == lua.Pass:
		if v.Reading != "" {
			s.print(v.Reading)
		}
		return nil
	}
	return fmt.Errorf("%s: %s", v.Outcome, v.Reading)
}

func (s *scriptRun) print(line string) {
	_ = s.bus.Emit(context.Background(), "", "", event.Note{Text: line, Result: true})
}

// seed makes math.random the same in the same run.
func seed(run string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(run))
	return h.Sum64()
}

func (s *scriptRun) environment() lua.Environment {
	env := scripts.Runbook(s.series.Target(), s, s.req.Script.HTTP)
	env.Secret = func(ctx context.Context, name string) (value secret.String, err error) {
		err = s.c.View.Suspend(func() error { // a passphrase may be asked for
			value, err = s.doc.Secret(ctx, name)
			return err
		})
		s.c.Secrets.Add(value)
		return value, err
	}
	env.Task, env.Steps = s.Task, &scriptSteps{run: s, begun: map[string]time.Time{}}
	env.SaveReport, env.Notify = s.saveReport, s.sendMessage
	env.OnLookup = func(excluded string) { s.remember(func(n *scriptNotes) { n.excluded = excluded }) }
	env.Send = s.request
	return env
}

// look shows what a task would change, and asks.
func (s *scriptRun) look(ctx context.Context, p *engine.Plan) error {
	s.asking.Lock()
	defer s.asking.Unlock()
	switch {
	case s.req.AutoApprove || s.all:
		return nil
	case s.c.Prompter == nil:
		return errors.New("no terminal to ask for approval; use --auto-approve, or --check to preview the changes")
	}
	return s.c.View.Suspend(func() (err error) {
		s.all, err = s.c.Prompter.ApproveTask(ctx, p)
		return err
	})
}
