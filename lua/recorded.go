package lua

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// `pxrun resume` runs a script again from its first line. To keep it from repeating its work, each call that reaches
// outside the script, such as host:run, is recorded with its result. In the resume, the call is replayed: it returns
// the recorded result. Package replay keeps the record and decides what is replayed; this file connects it to the
// interpreter.
//
// A rerun is the replay of a completed step, which must make no new calls. A dry run tests the record before a
// resume (replay_dry_run.go). Errors are raised in Lua, so s.raise, and s.must with an error, do not return.
// s.meter.end ends the whole script with an error, which s.meter.over then holds.

// callRecorded replays a call, or makes and records it. It returns the number of results on the Lua stack.
func (s *session) callRecorded(l *lua.LState, f *Func, name string, args []Value) int {
	scope := s.scopeOf(l)
	call := scope.Start(callTexts(name, args))
	if file := writtenFile(name, args); file != nil {
		call.SetFile(file)
	}
	line := func() string {
		file, line := s.currentLine(l)
		return fmt.Sprintf("%s:%d: %s", file, line, name)
	}
	awaitTurn := s.keepOrder(l, call.Digest) // the threads of parallel() continue in their recorded order
	defer awaitTurn()
	if scope.IsDryRun() {
		s.visitCall(l, f, name, args, call)
	}
	stored, err := call.Replay(line)
	if err != nil {
		s.must(l, s.meter.end(err))
	}
	if isReplayed := stored != ""; isReplayed {
		s.checkReplayedCall(l, name, args, stored)
		results := s.replayResults(l, name, stored)
		if scope.IsDryRun() && results == 1 {
			s.watchResult(l, name, call)
		}
		return results
	}
	if scope.IsRerun() {
		if call.IsRecorded() { // the step did make this call, but its result is not available
			scope.Diverge(replay.Lost)
		}
		s.raiseDiverged(l)
	}
	if scope.IsDryRun() {
		return s.callInDryRun(l, f, name, args, call)
	}
	return s.recordCall(l, f, name, args, call)
}

// recordCall makes a call, and records its outcome.
func (s *session) recordCall(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) int {
	scope := s.scopeOf(l)
	// Before the call can change anything, guests from replayed results must still be the same guests, and the
	// journal must have the current variables of the undos.
	actsOnGuest := strings.HasPrefix(name, "guest:")
	s.verifyGuests(l, actsOnGuest)
	call.Changes = changedSubject(name, args)
	if err := s.saveUndoRecords(l); err != nil {
		s.raise(l, name, err)
	}
	values, err := s.callFunc(l, f, name, args, call)
	s.must(l, s.meter.over)
	// If an earlier attempt began the change, this one may find nothing left to do. The script must still see a
	// change, or it would skip what depends on it, such as a restart.
	if err == nil && call.ChangedBefore() && s.preview == nil {
		markChanged(f, values)
	}
	var results []lua.LValue
	if err == nil {
		results = s.pushAll(l, name, values)
	}
	if scope.Records() {
		outcome := s.outcomeOf(scope, name, args, results, err)
		// A resume may compare a read with the present state, except in wait(), whose reads are expected to change.
		if insideWait := s.waits[l] != 0; !insideWait {
			outcome.Selects = name == "cluster:guests"
			outcome.Read = readSubject(name, args, values)
		}
		// A result without text, such as an exit status, cannot hold a secret, so the journal may have it.
		outcome.Textless = err == nil && strings.HasPrefix(name, "host:") && !slices.ContainsFunc(values, hasText)
		if failed := call.End(context.WithoutCancel(s.meter.ctx), outcome); failed != nil && err == nil {
			err = failed
		}
	}
	if err != nil {
		s.raise(l, name, err)
	}
	return len(results)
}

// markChanged makes the results of a call say that it has changed something.
func markChanged(f *Func, values []Value) {
	if len(values) != 1 || len(f.Returns) != 1 {
		return
	}
	if result, isTable := values[0].(map[string]Value); isTable && f.Name == "task" {
		result["changed"] = true
	}
	if f.Returns[0].Name == "changed" {
		values[0] = true
	}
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

// scopeOf returns the part of the call record to which a thread's calls belong: that of the script, a step or an item
// of parallel(). It returns nil if the script is not recorded.
func (s *session) scopeOf(l *lua.LState) *replay.Scope { return s.scopes[l] }

// isRerun reports whether a thread is in a completed step, whose function runs again only for its variables.
func (s *session) isRerun(l *lua.LState) bool { return s.root != nil && s.scopeOf(l).IsRerun() }

// currentLine is the line that the script is at.
func (s *session) currentLine(l *lua.LState) (file string, line int) {
	for level := 0; ; level++ {
		frame, ok := l.GetStack(level)
		if !ok {
			return s.script.Name, 0
		}
		if _, err := l.GetInfo("Sl", frame, lua.LNil); err == nil && frame.CurrentLine > 0 {
			return frame.Source, frame.CurrentLine
		}
	}
}

// currentLineKey identifies the current line by its text, so that edits of other lines do not change the key.
func (s *session) currentLineKey(l *lua.LState) string {
	file, line := s.currentLine(l)
	if s.lines == nil {
		s.lines = bytes.Split(s.script.text, []byte("\n"))
	}
	if file != s.script.Name || line < 1 || line > len(s.lines) {
		return fmt.Sprintf("%s:%d", filepath.Base(file), line)
	}
	return string(bytes.TrimSpace(s.lines[line-1]))
}

// readClock gives the script the time, in seconds since 1970. Every function that tells the time uses it.
func (s *session) readClock(l *lua.LState) float64 {
	if s.preview != nil {
		s.preview.NoteRead()
	}
	seconds := float64(s.environment().Now().UnixMilli()) / 1000
	scope := s.scopeOf(l)
	if scope == nil {
		return s.trackClockReading(seconds)
	}
	isIncompletePlan := s.preview != nil && len(s.preview.Gaps()) > 0
	seconds, ok := scope.ReadClock(s.currentLineKey(l), seconds, isIncompletePlan)
	if !ok { // the completed step did not read the clock here
		s.raiseDiverged(l)
	}
	return s.trackClockReading(seconds)
}

// timeNow is time.now.
func timeNow(s *session, l *lua.LState, _ []Value) int {
	l.Push(lua.LNumber(s.readClock(l)))
	return 1
}

var errDiverged = errors.New("the step made different calls when it was completed")

// raiseDiverged aborts the replay of a completed step whose calls differ from the record. pcall cannot catch the error.
func (s *session) raiseDiverged(l *lua.LState) {
	why := replay.OtherCalls
	if s.waits[l] > 0 { // inside a wait, only the last attempt is recorded
		why = replay.Lost
	}
	s.scopeOf(l).Diverge(why)
	l.RaiseError("%s", errDiverged)
}

// abortScope records that an error ends a step or the script.
func (s *session) abortScope(scope *replay.Scope) {
	if scope != nil {
		comesFromCallOrStep := s.explained
		raisedHere := !comesFromCallOrStep && s.meter.over == nil
		_ = scope.Abort(context.WithoutCancel(s.meter.ctx), raisedHere, s.onPurpose) // the run fails anyway
	}
	s.explained = true // for the enclosing scopes, the error comes from this step
}
