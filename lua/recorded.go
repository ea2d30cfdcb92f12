package lua

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// `pxrun resume` runs a script again from its first line. To keep it from repeating its work, each call that reaches
// outside the script, such as host:run, is recorded with its result. Package replay keeps the record. This file sends each
// call down the first of four paths that applies:
//  1. The record has a valid result. The call is replayed: it only returns that result.
//  2. The call is in a completed step, which runs again only to set variables. It must do nothing new, so it has diverged.
//  3. The script is in a dry run, which predicts a resume. The call is simulated.
//  4. The call is made and recorded.
//
// Errors are raised in Lua, so s.raise, s.endScript, and s.must with an error do not return.

// callRecorded chooses the path for a call. It returns the number of results on the Lua stack.
func (s *session) callRecorded(l *lua.LState, f *Func, name string, args []Value) int {
	scope := s.scopeOf(l)
	call := scope.NewCall(callTexts(name, args))
	call.ResultUnused = discardsResults(l)
	if file := writtenFile(name, args); file != nil {
		call.SetFile(file)
	}
	placeForWarning := func() string {
		file, line := s.currentLine(l)
		return fmt.Sprintf("%s:%d: %s", file, line, name)
	}
	// The threads of parallel() must continue in their recorded order, so the call returns only when it is this thread's turn.
	awaitTurn := s.keepOrder(l, call.Digest)
	defer awaitTurn()
	if stored := call.ReplayFailedAttempt(); stored != "" { // The call is in a failed attempt that wait() is replaying.
		s.checkStoredGuests(l, stored, nil) // Check that the guests in the result are the same guests, whatever their state now.
		return s.replayResults(l, name, stored)
	}
	if scope.IsDryRun() {
		s.visitCall(l, f, name, args, call) // a dry run lists every call, whichever path it takes
	}
	stored, err := call.Replay(placeForWarning)
	if err != nil {
		s.endScript(l, err)
	}
	if isReplayed := stored != ""; isReplayed {
		// The guests in the stored result must still be the same guests.
		s.checkReplayedCall(l, name, args, stored)
		resultCount := s.replayResults(l, name, stored)
		if scope.IsDryRun() && resultCount == 1 {
			// If the script reads the output of a change, that output may be why it has failed. The resume needs to know that.
			s.watchOutputUse(l, name, call)
		}
		return resultCount
	}
	if scope.InCompletedStep() {
		if call.IsRecorded() {
			// The call is recorded, but its result is lost. This reason takes precedence over that of raiseDiverged.
			scope.Diverge(replay.Lost)
		}
		s.raiseDiverged(l)
	}
	if scope.IsDryRun() {
		return s.callInDryRun(l, f, name, args, call)
	}
	return s.recordCall(l, f, name, args, call)
}

// discardsResults reports whether the running function was called as a statement. gopher-lua does not export that.
func discardsResults(l *lua.LState) bool {
	return reflect.ValueOf(l).Elem().FieldByName("currentFrame").Elem().FieldByName("NRet").Int() == 0
}

// replayResults gives the script what a call has returned or raised before.
func (s *session) replayResults(l *lua.LState, name, text string) int {
	var stored storedResults
	if json.Unmarshal([]byte(text), &stored) != nil {
		s.raise(l, name, errDamaged)
	}
	// A guest's method also updates the guest itself, for example its node after a migration.
	if receiver, isTable := l.Get(1).(*lua.LTable); isTable && stored.Guest != nil {
		s.must(l, s.attachGuest(receiver, stored.Guest))
	}
	if stored.Error != "" {
		s.raise(l, name, errors.New(stored.Error))
	}
	values, err := (&decoder{s: s, l: l}).decodeAll(stored.Values)
	if err != nil {
		s.raise(l, name, fmt.Errorf("the recorded result cannot be used: %w", err))
	}
	for _, v := range values {
		l.Push(v)
	}
	return len(values)
}

var errDiverged = errors.New("the step made different calls when it was completed")

// raiseDiverged aborts the replay of a completed step whose calls differ from the record. pcall cannot catch the error.
func (s *session) raiseDiverged(l *lua.LState) {
	why := replay.OtherCalls
	// The record may lack attempts of wait(), so a missing call there counts as a lost result.
	if isInsideWait := s.waits[l] > 0; isInsideWait {
		why = replay.Lost
	}
	s.scopeOf(l).Diverge(why)
	l.RaiseError("%s", errDiverged)
}

// scopeOf returns the part of the call record to which a thread's calls belong: that of the script, a step or an item
// of parallel(). It returns nil if the script is not recorded.
func (s *session) scopeOf(l *lua.LState) *replay.Scope { return s.scopes[l] }

// inCompletedStep reports whether a thread is in a completed step, whose function runs again only for its variables.
func (s *session) inCompletedStep(l *lua.LState) bool {
	return s.root != nil && s.scopeOf(l).InCompletedStep()
}

// abortScope records that an error ends a step or the script. The record says whether the scope's own Lua code has raised the
// error, and whether it has done so on purpose, with error, assert or fail.
func (s *session) abortScope(scope *replay.Scope) {
	if scope != nil {
		comesFromCallOrStep := s.explained
		scriptWasEnded := s.meter.over != nil
		raisedHere := !comesFromCallOrStep && !scriptWasEnded
		_ = scope.Abort(context.WithoutCancel(s.meter.ctx), raisedHere, s.onPurpose) // the run fails anyway
	}
	s.explained = true // for the enclosing scopes, the error comes from this step
}
