package controller

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/runbooks"
)

// A gate is a safety check that must pass before a run continues. Users can try their own gates and hooks without a
// run, to find a broken one before an upgrade depends on it. The engine does the trying. A Lua runbook has no list of
// tasks, so this file finds its gates through the task() calls in the script's text.

// TryGates tries the site's gates and hooks in a runbook, and in the runbooks that its script calls. It changes
// nothing. The results are not redacted.
func (c *Controller) TryGates(ctx context.Context, r Request) ([]tryout.Result, error) {
	return c.tryRunbook(ctx, r, func(tryout.Subject) bool { return true }, nil)
}

// tryRunbook tries what wanted selects. callers are the Lua runbooks that have led here.
func (c *Controller) tryRunbook(ctx context.Context, r Request, wanted func(tryout.Subject) bool, callers []string) (_ []tryout.Result, err error) {
	s, err := c.prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	defer func() { err = closeSession(s, err) }()
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	bus := event.NewBus(event.BusConfig{Now: c.Now, Redact: c.Secrets.Redact})
	s.startEngine(engine.Config{Command: "plan", Dial: s.net.Dial}, bus, NewInterrupts())
	book := *s.book
	if s.script != nil {
		book.Steps = s.gatedCalls()
	}
	results, problems := s.engine.TryGates(ctx, &book, isOwnTask, wanted)
	if problems.HasErrors() {
		return nil, problems
	}
	if s.script != nil {
		results = append(results, s.tryCalledRunbooks(ctx, wanted, append(slices.Clip(callers), book.Name))...)
	}
	return results, context.Cause(ctx)
}

func isOwnTask(t *engine.Task) bool { return !runbooks.IsBuiltInFile(t.Range.Filename) }

// taskCalls are the places where the session's script calls task.
func (s *session) taskCalls() []lua.Use {
	return slices.DeleteFunc(s.script.Code.Uses(), func(u lua.Use) bool { return u.Name != "task" })
}

// calledName is the module or runbook of a call, or "" if the script computes the name.
func calledName(call lua.Use) (name string) {
	if len(call.Args) > 0 {
		name, _ = call.Args[0].(string)
	}
	return name
}

// gatedCalls returns a task that has the site's gate blocks, if the script calls a module that asks them.
func (s *session) gatedCalls() []engine.Step {
	if s.book.Cluster == nil {
		return nil
	}
	for _, call := range s.taskCalls() {
		m, ok := s.doc.Modules.Get(calledName(call))
		if !ok {
			continue
		}
		task := &engine.Task{Path: s.book.Name + "/" + m.Spec().Name, Name: m.Spec().Name, Module: m}
		if problems := s.doc.Guard(task, s.book.Cluster.Name); !problems.HasErrors() && len(task.Gates) > 0 {
			return []engine.Step{task}
		}
	}
	return nil
}

// tryCalledRunbooks finds the calls in the script's text, since a preview reaches only those that have work today.
func (s *session) tryCalledRunbooks(ctx context.Context, wanted func(tryout.Subject) bool, callers []string) (results []tryout.Result) {
	skip := func(path, reason string) {
		results = append(results, tryout.Result{Subject: tryout.Subject{Path: path}, Answer: tryout.Answer{Outcome: tryout.Skipped, Reading: reason}})
	}
	for _, call := range s.taskCalls() {
		name, modules, books := s.resolveCall(s.script, calledName(call))
		isRunbook := slices.Contains(books, name)
		_, isModule := modules.Get(name)
		switch {
		case name == "":
			skip(call.At.String(), "the name of this task is not known until the script runs")
		case name == "gate" || name == "lua":
			skip(call.At.String(), "the arguments of this "+name+" task are not known until the script runs")
		case isRunbook && !isModule && !slices.Contains(callers, name):
			found, err := s.c.tryRunbook(ctx, s.requestOfCall(name, call), wanted, callers)
			if err != nil {
				skip(name, "the runbook cannot be loaded with the arguments that are written in the script: "+err.Error())
			}
			results = append(results, found...)
		}
	}
	return results
}

// requestOfCall builds the request for a runbook that a script calls. It passes the literal arguments; computed
// arguments keep their defaults.
func (s *session) requestOfCall(name string, call lua.Use) Request {
	r := s.req
	r.Runbook, r.Arguments, r.ArgumentsInFile = name, nil, true
	if s.book.Cluster != nil {
		r.Cluster = s.book.Cluster.Name
	}
	if len(call.Args) < 2 {
		return r
	}
	args, _ := call.Args[1].(map[string]lua.Value)
	for _, argument := range slices.Sorted(maps.Keys(args)) {
		if text, err := argumentText(args[argument]); err == nil && isLiteralValue(args[argument]) {
			r.Arguments = append(r.Arguments, argument+"="+text)
		}
	}
	return r
}

func isLiteralValue(v lua.Value) bool {
	computed := func(item lua.Value) bool { return !isLiteralValue(item) }
	switch v := v.(type) {
	case []lua.Value:
		return !slices.ContainsFunc(v, computed)
	case map[string]lua.Value:
		return !slices.ContainsFunc(slices.Collect(maps.Values(v)), computed)
	}
	return v != nil
}
