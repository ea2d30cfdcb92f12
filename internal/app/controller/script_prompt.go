package controller

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
)

// replName stands for the file's name in the journal.
const replName = "repl"

// Prompt is a runbook in Lua that is typed line by line.
type Prompt struct {
	Book *engine.Runbook
	API  *lua.API
	Lua  *lua.Prompt

	run *scriptRun
}

// Interact opens a prompt for the time of loop.
func (c *Controller) Interact(ctx context.Context, r Request, signals *Interrupts, loop func(*Prompt) error) (err error) {
	s, err := c.prepareSite(ctx, r, replName)
	if err != nil {
		return err
	}
	defer func() { err = closing(s.session, err) }()
	if err := s.open(ctx, func() (journal.Meta, error) { return s.meta(replName) }, signals); err != nil {
		return err
	}
	s.series = s.engine.Begin(ctx, s.book)
	p := &Prompt{Book: s.book, API: lua.Declare(s.environment()), run: s}
	p.Lua, err = lua.New(scripts.Modules(replName)).Prompt(lua.Call{
		Limits: scriptLimits(r.Script), Seed: seed(s.id), API: p.API, Globals: map[string]lua.Value{"args": told(nil), "checking": r.Script.Check}, Print: s.print,
	})
	if err == nil {
		err = loop(p)
	}
	cut := p.Context().Err() != nil
	summary, ended := s.series.End(ctx, err)
	if code := engine.ExitCode(summary, ended); code == engine.ExitInterrupted && cut {
		return exitTold(code, ended)
	}
	if unrecorded, ok := errors.AsType[*engine.UnrecordedError](ended); ok && err == nil {
		return unrecorded
	}
	return err
}

// Context ends when the run is interrupted.
func (p *Prompt) Context() context.Context { return p.run.series.Context() }

// Eval runs a line and returns its values. If the prompt only plans, it shows what the line's tasks would change.
func (p *Prompt) Eval(ctx context.Context, text string) ([]lua.Value, error) {
	s := p.run
	before := len(s.series.Planned().Tasks)
	s.series.Forget() // every line stands for itself
	result, err := p.Lua.Run(ctx, text)
	if s.req.Script.Check {
		plan := s.series.Planned()
		if plan.Tasks = plan.Tasks[before:]; len(plan.Tasks) > 0 {
			err = errors.Join(s.showPlan(plan), err)
		}
	}
	if err == nil {
		err = s.verdict(result.Verdict)
	}
	return result.Values, err
}
