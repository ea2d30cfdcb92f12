package lua

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// A script groups its work into steps:
//
//	local id = step("create", function() ... return 101 end)
//
// The journal records the step's beginning, and its end with the results. If the run fails later, a resume does not repeat the
// step's work, and id is 101 again. In a runbook, a step also has a replay.Scope, which records the calls inside it. s.root is the
// scope of the whole script.
//
// In a resume, a completed step is replayed: fn runs with its calls answered from the record (a replay.Scope). That changes no
// host, but restores what fn assigns to outer variables. The replay fails ("diverges") if fn now makes other calls, or needs a
// call's result that is lost: it contained a secret, or is stored on another machine. The step's own results, the return values of
// fn, are recorded separately. The first matching rule applies:
//
//  1. The replay succeeds. The step returns its recorded results, or its new ones if it follows a retry.
//  2. fn has changed an outer variable (step_skip.go). The resume fails, because the rest of the script would see a wrong value.
//     If that is unknown, rules 3 and 4 need the user's consent.
//  3. A call's result is lost. The step is skipped: it only returns its own recorded results.
//  4. The step follows no retry. It is skipped with a warning.
//  5. The step runs anew, with real calls. If that would do any of its work twice, the resume fails instead.
//
// A step "follows a retry" if the resume has tried a failed operation again, which may have given the step new inputs.
//
// Steps may run in the threads of parallel(), each of which has its own lua.LState. s.outside lets the other threads run while
// this one waits for the journal, and s.keepOrder makes them continue in the same order in a resume.

// maxStepName bounds the names of steps, in bytes.
const maxStepName = 100

// stepBuiltin implements Lua's step(name, fn).
func stepBuiltin(env Environment) builtin {
	return func(s *session, l *lua.LState, args []Value) int {
		name, f := args[0].(string), args[1].(*Function).f
		switch {
		case env.Steps == nil:
			l.RaiseError("step: %s", errNoRunbook)
		case strings.TrimSpace(name) == "" || len(name) > maxStepName || strings.ContainsAny(name, "/\n"):
			l.RaiseError("step: argument 1 (name): %q is not a valid name: use up to %d bytes on one line, without a slash", name, maxStepName)
		}
		results := s.runOrReplayStep(l, env, name, f)
		for _, v := range results {
			l.Push(v)
		}
		return len(results)
	}
}

func (s *session) runOrReplayStep(l *lua.LState, env Environment, name string, f *lua.LFunction) []lua.LValue {
	outer := s.scopeOf(l)
	if outer != nil && outer.IsSkipped(s.scopeName(name)) {
		outer.VisitStep(s.scopeName(name), true)
		return nil
	}
	recordedResult, completed := s.recordStepBegin(l, env, outer, name)
	if outer != nil {
		outer.VisitStep(s.scopeName(name), completed)
	}
	switch {
	case completed:
		return s.repeatStep(l, name, f, recordedResult) // replays the step without repeating its work
	case outer != nil && outer.InCompletedStep():
		s.raiseDiverged(l) // the enclosing step was completed without this one
		return nil
	default:
		return s.runStep(l, name, f)
	}
}

// recordStepBegin tells the journal that a step begins. If the step was completed before a resume, it returns its result.
func (s *session) recordStepBegin(l *lua.LState, env Environment, outer *replay.Scope, name string) (result Value, completed bool) {
	awaitTurn := s.keepOrder(l, "step "+name)
	_, err := s.outside(func(ctx context.Context) ([]Value, error) {
		if outer != nil {
			ctx = outer.In(ctx)
		}
		var err error
		result, completed, err = env.Steps.Begin(ctx, name)
		return nil, err
	})
	awaitTurn()
	if err != nil {
		s.raise(l, "step", err)
	}
	return result, completed
}

// runStep calls the function of a step, and records its results. It returns copies of them, as a resume would.
func (s *session) runStep(l *lua.LState, name string, f *lua.LFunction) []lua.LValue {
	var scope *replay.Scope
	if isRunbook := s.root != nil; isRunbook {
		scope = s.scopeOf(l).BeginStep(s.scopeName(name))
	}
	defer s.enterStep(l, name, scope)()
	returned := false
	defer func() {
		if !returned { // a Lua error is unwinding the stack
			s.abortScope(scope)
		}
	}()
	results, observed := s.callObserved(l, scope, f)
	encoded, err := s.encodeStepResults(l, scope, results)
	if err != nil {
		l.RaiseError("step: the result of %q cannot be stored in the journal: %s", name, err)
	}
	returned = true
	awaitTurn := s.keepOrder(l, "end")
	defer awaitTurn()
	_, err = s.outside(func(ctx context.Context) ([]Value, error) {
		return nil, s.recordStepEnd(ctx, name, scope, encoded, observed)
	})
	if err != nil {
		s.raise(l, "step", err)
	}
	return s.restoreResults(l, name, encoded)
}

// scopeName is the name that the journal has for a step of this script.
func (s *session) scopeName(step string) string {
	if s.root.Name() == "" {
		return step
	}
	return s.root.Name() + "/" + step
}

// enterStep sets the current step (s.steps) and scope (s.scopes) of a thread, until the returned function is called.
// s.outerSteps keeps the nesting, so that an undo can name all steps around it.
func (s *session) enterStep(l *lua.LState, name string, scope *replay.Scope) (leave func()) {
	outer, outerScope := s.steps[l], s.scopeOf(l)
	if s.steps == nil {
		s.steps = map[*lua.LState]string{}
		s.outerSteps = map[string]string{}
	}
	s.outerSteps[name] = outer
	s.steps[l] = name
	if scope != nil {
		s.scopes[l] = scope
	}
	return func() {
		s.steps[l] = outer
		if scope != nil {
			s.scopes[l] = outerScope
		}
	}
}

// callObserved calls the function of a step, and returns its results and its stored observation.
func (s *session) callObserved(l *lua.LState, scope *replay.Scope, f *lua.LFunction) (results []lua.LValue, observed string) {
	o, stopObserving := s.observe(l, observationOf(l))
	defer stopObserving()
	defer func() { // results is nil if f has raised an error
		returnsValue := slices.ContainsFunc(results, func(v lua.LValue) bool { return v != lua.LNil })
		scope.NoteEffect(replay.StepEffect{HasResult: returnsValue || o.changedAt != "", IsIncomplete: o.usedGuess || results == nil})
	}()
	results = callForResults(l, f)
	return results, o.stored()
}

// callForResults calls a function and takes its results off the stack. No result counts as nil.
func callForResults(l *lua.LState, f *lua.LFunction) []lua.LValue {
	top := l.GetTop()
	l.Push(f)
	l.Call(0, lua.MultRet)
	results := []lua.LValue{lua.LNil}
	if l.GetTop() > top {
		results = make([]lua.LValue, l.GetTop()-top)
		for i := range results {
			results[i] = l.Get(top + 1 + i)
		}
	}
	l.SetTop(top)
	return results
}

// recordStepEnd writes the step's calls and results first, so that a step never counts as completed without them. A
// step in which a task has failed stays incomplete, even if the script caught the error.
func (s *session) recordStepEnd(ctx context.Context, name string, scope *replay.Scope, results stepResults, observed string) error {
	if scope != nil {
		if complete, err := scope.EndStep(ctx, results.exact, observed); err != nil || !complete {
			return err
		}
	}
	return s.environment().Steps.End(ctx, name, results.plain)
}

// repeatStep returns the results of a completed step. The journal has them in two forms. The caller passes plain, which is
// ordinary JSON. The step's record may also have a lossless encoding, which is called exact.
func (s *session) repeatStep(l *lua.LState, name string, f *lua.LFunction, plain Value) []lua.LValue {
	if recordsCalls := s.root != nil; !recordsCalls {
		return s.restoreResults(l, name, stepResults{plain: plain})
	}
	scope := s.scopeOf(l).ReplayStep(s.scopeName(name)) // only opens the step's record
	recorded := stepResults{plain: plain, exact: scope.Result(), findGuest: s.guestFinder(f)}
	observed, stopObserving := s.observe(l, observationOf(l))
	defer stopObserving()
	results, replayed := s.replayFunction(l, name, scope, f)
	if !replayed {
		return s.handleFailedReplay(l, name, f, scope, recorded, s.outerChangeOf(f, scope, observed))
	}
	// Rule 1. Results that differ from the record are accepted only after a retry.
	newResults, err := s.encodeStepResults(l, scope, results)
	equalsRecord := newResults.exact != "" && newResults.exact == recorded.exact
	if err == nil && (equalsRecord || scope.FollowsRetry()) {
		return s.restoreResults(l, name, newResults)
	}
	return s.useRecordedStepResults(l, name, recorded)
}

// handleFailedReplay applies rules 2 to 5.
func (s *session) handleFailedReplay(
	l *lua.LState, name string, f *lua.LFunction, scope *replay.Scope, recorded stepResults, change outerChange,
) []lua.LValue {
	refuseIf := func(mustRefuse bool) {
		if mustRefuse {
			s.endScript(l, fmt.Errorf(cannotReplay, name, cmp.Or(change.place, s.currentPlace(l)), whyNotReplayed(scope)))
		}
	}
	// Rule 2.
	refuseIf(change.place != "")
	isSkipped := scope.Divergence() == replay.Lost || !scope.FollowsRetry()
	refuseIf(isSkipped && change.isUnknown && !scope.MaySkipUnobserved())
	// Rule 3. No warning is needed, because nothing suggests that the step has changed.
	if scope.Divergence() == replay.Lost {
		refuseIf(!s.restoreGuestFields(l, scope, change.guests))
		for _, guest := range change.guests {
			refuseIf(s.hasEditedField(l, guest)) // It is unknown whether the lost call overwrote the script's edit.
			s.noteGuest(l, guest)
		}
		return s.useRecordedStepResults(l, name, recorded)
	}
	// Rule 4.
	file, line := s.currentLine(l)
	differs := fmt.Sprintf("%s:%d: the completed step %q now makes different calls", file, line, name)
	if !scope.FollowsRetry() {
		scope.Warn(differs + ". The step keeps its recorded results and does not run again")
		refuseIf(!s.restoreGuestFields(l, scope, change.guests))
		return s.useRecordedStepResults(l, name, recorded)
	}
	// Rule 5. TryRestartStep refuses if some work would be done twice.
	if !scope.TryRestartStep() {
		s.endScript(l, fmt.Errorf("the run cannot be resumed: the completed step %q cannot be replayed, because %s", name, otherValues))
	}
	scope.Warn(differs + ", so it runs again")
	delete(s.random, scope.Name()) // the step draws its random numbers from the start again
	return s.runStep(l, name, f)
}

// useRecordedStepResults converts the results to Lua values, after checking that nobody has replaced a guest in them.
func (s *session) useRecordedStepResults(l *lua.LState, name string, recorded stepResults) []lua.LValue {
	s.checkStoredGuests(l, recorded.exact, nil)
	return s.restoreResults(l, name, recorded)
}

// replayFunction calls the function of a completed step, and reports whether it came to its end.
func (s *session) replayFunction(l *lua.LState, name string, scope *replay.Scope, f *lua.LFunction) (results []lua.LValue, ok bool) {
	leaveStep := s.enterStep(l, name, scope)
	defer leaveStep()
	// Call f as Lua's pcall would, so that its error does not end the script.
	l.Push(l.NewFunction(func(l *lua.LState) int {
		results = callForResults(l, f)
		return 0
	}))
	err := catch(l, 0, 0)
	s.explained = false                // reset the session's error state, because the error has been caught
	s.must(l, s.meter.over)            // an exceeded limit still ends the script
	awaitTurn := s.keepOrder(l, "end") // inside parallel(), steps must end in their recorded order
	awaitTurn()
	if raised, ok := errors.AsType[*lua.ApiError](err); ok && scope.HasNewAnswer() && !scope.HasDiverged() {
		// The step made the same calls, but a read returned a new value, and a check such as assert rejected it.
		l.Error(raised.Object, 0)
	}
	return results, err == nil && !scope.HasDiverged()
}

const (
	cannotReplay = "the run cannot be resumed: the completed step %q may change a variable outside itself in %s, " +
		"and cannot be replayed, because %s"
	otherValues = "a retried operation returned different values, so the step now makes different calls. Start a new run"
)

func whyNotReplayed(scope *replay.Scope) string {
	switch {
	case scope.Divergence() == replay.Lost:
		return "the step received a response that contained a secret, or that is not stored on this machine. " +
			"Resume on the machine that started the run, or start a new run"
	case scope.FollowsRetry():
		return otherValues
	}
	return "the step makes different calls with the current arguments, variables and files. " +
		"Resume with the original arguments, variables and files, or start a new run"
}
