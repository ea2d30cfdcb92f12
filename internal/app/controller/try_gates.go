package controller

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/runbooks"
)

// A gate is a safety check that must pass before a run continues. Users can try their own gates and hooks without a
// run, to find a broken one before an upgrade depends on it. The engine does the trying. A Lua runbook has no list of
// tasks, so this file finds its gates through the calls task(NAME, ARGUMENTS) in the script's text:
//
//   - If NAME is a module that the site's gate blocks guard, such as a drain, these blocks are tried (gatedCalls).
//   - If NAME is a runbook, that runbook is tried in turn (tryCalledRunbooks).
//   - A call that cannot be understood without running the script is reported as skipped.

// TryGates tries the site's gates and hooks in a runbook, and in the runbooks that its script calls. It changes
// nothing. The results are not redacted.
func (c *Controller) TryGates(ctx context.Context, r Request) ([]tryout.Result, error) {
	return c.tryRunbook(ctx, r, func(tryout.Subject) bool { return true }, nil)
}

// tryRunbook tries the gates and hooks that wanted selects. callers are the Lua runbooks that have led here; they are not
// entered again.
func (c *Controller) tryRunbook(
	ctx context.Context, r Request, wanted func(tryout.Subject) bool, callers []string,
) (_ []tryout.Result, err error) {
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

// isOwnTask reports whether the user has written the task.
func isOwnTask(t *engine.Task) bool { return !runbooks.IsBuiltInFile(t.Range.Filename) }

// gatedCalls returns a stand-in task for the script's first call of a guarded module, so that the engine finds the site's
// gate blocks on it. Document.Guard attaches them to task.Gates.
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

// tryCalledRunbooks tries the runbooks that the script calls. It uses the script's text, because a preview would reach
// only the calls that have work to do today.
func (s *session) tryCalledRunbooks(ctx context.Context, wanted func(tryout.Subject) bool, callers []string) (results []tryout.Result) {
	for _, call := range s.taskCalls() {
		name, modules, books := s.resolveCall(s.script, calledName(call))
		isRunbook := slices.Contains(books, name)
		_, isModule := modules.Get(name)
		switch {
		case name == "":
			results = append(results, skippedTryout(call.At.String(), "the name of this task is not known until the script runs"))
		case name == "gate" || name == "lua": // the check itself is in the arguments
			results = append(results, skippedTryout(call.At.String(), "the arguments of this "+name+" task are not known until the script runs"))
		case isRunbook && !isModule && !slices.Contains(callers, name):
			found, err := s.c.tryRunbook(ctx, s.requestOfCall(name, call), wanted, callers)
			if err != nil {
				reason := "the runbook cannot be loaded with the arguments that are written in the script: " + err.Error()
				results = append(results, skippedTryout(name, reason))
			}
			results = append(results, found...)
		}
	}
	return results
}

func skippedTryout(path, reason string) tryout.Result {
	return tryout.Result{Subject: tryout.Subject{Path: path}, Answer: tryout.Answer{Outcome: tryout.Skipped, Reading: reason}}
}
