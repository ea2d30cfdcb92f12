package controller

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
)

// replName is the name of the command `pxrun repl`. It also serves as the name of the runbook and its script.
const replName = "repl"

// Prompt is a runbook in Lua that is typed line by line.
type Prompt struct {
	Book *engine.Runbook
	API  *lua.API
	Lua  *lua.Prompt

	run *scriptRun
}

// Interact opens a Lua prompt, passes it to loop, and closes it when loop returns. Unless allowChanges is set, the
// prompt's tasks are only planned.
func (c *Controller) Interact(
	ctx context.Context, r Request, allowChanges bool, signals *Interrupts, loop func(*Prompt) error,
) (err error) {
	s, err := c.prepareSite(ctx, r, replName)
	if err != nil {
		return err
	}
	defer func() { err = closeSession(s, err) }()
	if err := s.openPrompt(ctx, allowChanges, signals); err != nil {
		return err
	}
	run := s.newScriptRun(s.engine.Begin(ctx, s.book))
	run.previews = !allowChanges
	call := run.luaCall()
	p := &Prompt{Book: s.book, API: call.API, run: run}
	p.Lua, err = lua.New(scripts.Modules(replName)).Prompt(call)
	if err == nil {
		err = loop(p)
	}
	interrupted := p.Context().Err() != nil
	// The user has seen each task's error at the prompt. Only an interrupt or a failure to record the run fails the command.
	summary, endErr := run.series.End(ctx, err)
	if code := engine.ExitCode(summary, endErr); code == engine.ExitInterrupted && interrupted {
		return exitAfterReport(code, endErr)
	}
	if unrecorded, ok := errors.AsType[*engine.UnrecordedError](endErr); ok && err == nil {
		return unrecorded
	}
	return err
}

func (s *session) openPrompt(ctx context.Context, allowChanges bool, signals *Interrupts) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	if !allowChanges {
		s.startPlanEngine(signals)
		return nil
	}
	meta, err := s.meta(replName)
	if err == nil {
		_, err = s.begin(ctx, meta, signals)
	}
	return err
}

// Context ends when the run is interrupted.
func (p *Prompt) Context() context.Context { return p.run.series.Context() }

// Eval runs a line and returns its values. If the prompt only plans, it shows what the line's tasks would change.
func (p *Prompt) Eval(ctx context.Context, text string) ([]lua.Value, error) {
	s := p.run
	before := len(s.series.Planned().Tasks)
	s.series.Forget() // do not assume the changes that earlier lines have only planned
	result, err := p.Lua.Run(ctx, text)
	if s.previews {
		plan := s.series.Planned()
		if plan.Tasks = plan.Tasks[before:]; len(plan.Tasks) > 0 {
			err = errors.Join(s.showPlan(plan), err)
		}
	}
	if err == nil {
		err = s.handleVerdict(result.Verdict) // a line that calls fail() or retry() is an error
	}
	return result.Values, err
}
