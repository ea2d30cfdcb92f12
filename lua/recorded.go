package lua

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// `pxrun resume` runs a script again from its first line. To keep it from repeating its work, each call that reaches outside the
// script, such as host:run, is recorded with its result. Package replay keeps the record. This file sends each call down the first
// of four paths that applies:
//  1. The record has a valid result. The call is replayed: it only returns that result.
//  2. The call is in a completed step, which runs again only to set variables. It must do nothing new, so it has diverged.
//  3. The script is in a dry run, which predicts a resume. The call is simulated.
//  4. The call is made and recorded.
//
// A result is encoded as JSON, in a replay.Outcome. Package replay stores it either in the journal, which is copied to the nodes,
// or in a private file on the controller. The result's content decides which fields of the Outcome get the JSON:
//
//   - An ordinary result goes in Value, which is stored, and in ChecksumText, whose checksum goes to the journal. With that
//     checksum, another controller can recognise the result without the private file.
//   - A result that looks secret goes only in Value, because a checksum in the journal could be used to test guesses.
//   - A result with a known secret goes only in SecretText. Nothing but its checksum is stored, in the private file.
//
// A script may put the time into an argument, such as the name of a snapshot, so its plan, its run and any resume must see the
// same time. Package replay therefore returns the time that an earlier execution got at the same line.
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

// recordCall makes a call, and records its outcome. It returns the number of results on the Lua stack.
func (s *session) recordCall(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) int {
	scope := s.scopeOf(l) // the part of the record to which the call belongs, such as that of the current step

	// A resumed script gets its guest objects from recorded results, but somebody may have replaced a guest since. verifyGuests
	// then ends the script. If the cluster cannot be read, the check is postponed, because this call may be the one that starts
	// the cluster. A call that acts on a guest cannot do without the check, so it ends the script in that case too.
	actsOnGuest := strings.HasPrefix(name, "guest:")
	s.verifyGuests(l, actsOnGuest)
	if strings.HasPrefix(name, "host:") && name != "host:run" && name != "host:write" {
		if _, host := s.machineOfCall(name, args); scope.Postpones(host) {
			s.endScript(l, fmt.Errorf("%s needs %s, which --limit leaves unfinished", name, host))
		}
	}
	call.Changes = changedSubject(name, args) // what the call may change, such as a host or a guest
	// Another process may have to run the script's undo functions, so the journal needs their current variables.
	if err := s.saveUndoRecords(); err != nil {
		s.raise(l, name, err)
	}

	if actsOnGuest {
		f = s.withGiveWay(l, f)
	}
	results, err := s.callFunc(l, f, name, args, call)
	s.must(l, s.meter.over) // The whole script may have been ended meanwhile, for example by a limit.
	if call.Postponed && err == nil {
		return 0
	}
	var luaResults []lua.LValue
	if err == nil {
		// If an earlier attempt began the change, this one may find nothing left to do. The script must still see a
		// change, or it would skip what depends on it, such as a restart.
		if isRealRun := s.preview == nil; isRealRun && call.ChangedBefore() {
			markChanged(f, results)
		}
		luaResults = s.pushAll(l, name, results)
	}

	if scope.IsRecording() { // A plan records nothing.
		outcome := s.outcomeOf(scope, name, args, storableResults(l, results, luaResults), err)
		// A resume compares each read with the present state. Lua's wait() polls, so its reads are expected to change.
		if insideWait := s.waits[l] != 0; !insideWait {
			outcome.ListsGuests = name == "cluster:guests"
			outcome.Read = readSubject(name, args, results)
		}
		// A result without text, such as an exit status, cannot hold a secret, so the journal may have it.
		outcome.Textless = err == nil && strings.HasPrefix(name, "host:") && !slices.ContainsFunc(results, hasText)
		writeErr := call.End(context.WithoutCancel(s.meter.ctx), outcome)
		err = cmp.Or(err, writeErr)
	}
	if err != nil {
		s.raise(l, name, err)
	}
	return len(luaResults)
}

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

// hasText reports whether a value has a string that is not empty, or anything else that could be confidential.
func hasText(v Value) bool {
	switch v := v.(type) {
	case nil, bool, int, float64:
		return false
	case string:
		return v != ""
	case map[string]Value:
		return slices.ContainsFunc(keysOf(v), func(key string) bool { return hasText(v[key]) })
	}
	return true
}

// outcomeOf encodes the results or the error of a call of the named Lua function.
func (s *session) outcomeOf(scope *replay.Scope, name string, args []Value, results []lua.LValue, failure error) replay.Outcome {
	// The result of a change goes to the journal, unless it is Confidential. The result of a read goes to the private file,
	// unless it is Harmless.
	outcome := replay.Outcome{Failed: failure != nil, Confidential: strings.HasPrefix(name, "http.")}
	outcome.Harmless = failure == nil && slices.Contains(harmlessCalls, name)
	stored := storedResults{Guest: receiverGuestFields(args)}
	if failure != nil {
		stored.Error = failure.Error()
	}
	isSensitive := optionsOf(args)["sensitive"] == true || secret.InText(stored.Error)
	values, looksSecret, err := s.encodeUnlessSecret(scope, results, outcome.Harmless)
	stored.Values = values
	text := stored.text()

	cannotBeStored := err != nil || scope.IsSecret(stored.Error) || scope.IsSecret(text) || text == ""
	switch {
	case cannotBeStored:
		outcome.SecretText = s.encodeWithSecrets(results, stored.Error)
	case isSensitive || looksSecret:
		outcome.Value = text
	default:
		outcome.Value, outcome.ChecksumText = text, text
		if stored.Guest != nil { // The checksum covers only the results, and not the guest's fields.
			outcome.ChecksumText = storedResults{Values: values, Error: stored.Error}.text()
		}
	}
	return outcome
}

// harmlessCalls return nothing confidential. Their results go to the journal even when a call changes nothing, and so is a read.
var harmlessCalls = []string{
	"cluster:guests", "cluster:guest", "cluster:votes", "cluster:ceph", "cluster:ha", "time.sleep", "host:write",
	"guest:start", "guest:shutdown", "guest:set", "guest:snapshot", "guest:delete_snapshot", "guest:migrate",
	"guest:can_snapshot",
}

// receiverGuestFields returns the fields of the guest whose method was called, or nil. They are stored with the results,
// because a method such as guest:migrate updates them.
func receiverGuestFields(args []Value) map[string]Value {
	if len(args) > 0 {
		if g, isGuest := args[0].(guestObject); isGuest {
			return g.Fields()
		}
	}
	return nil
}

// encodeUnlessSecret fails if a string in the results has a known secret. It also reports whether a string merely looks like
// a secret, unless the call is harmless.
func (s *session) encodeUnlessSecret(scope *replay.Scope, results []lua.LValue, harmless bool) (values []any, looksSecret bool, err error) {
	inspect := func(text string) bool {
		looksSecret = looksSecret || (!harmless && secret.InText(text))
		return scope.IsSecret(text)
	}
	values, err = (&encoder{s: s, isSecret: inspect}).encodeAll(results)
	return values, looksSecret, err
}

// encodeWithSecrets returns the JSON of the results including their secrets, or "" if they cannot be encoded at all.
func (s *session) encodeWithSecrets(results []lua.LValue, errorText string) string {
	values, err := (&encoder{s: s}).encodeAll(results)
	if err != nil {
		return ""
	}
	return storedResults{Values: values, Error: errorText}.text()
}

// expectResult takes the place of outcomeOf for a successful command or HTTP request. Its result is recorded as soon as the
// output arrives, so that a crash cannot leave a finished change without a result. toTable converts the raw output to the
// table that the script gets.
func expectResult(ctx context.Context, confidential bool, toTable func(any) Value) {
	call := replay.CallOf(ctx)
	call.Expect(func(output any) replay.Outcome {
		outcome := replay.Outcome{Confidential: confidential}
		e := outputEncoder{isSecret: call.IsSecret}
		text := storedResults{Values: []any{e.encode(toTable(output))}}.text()
		if !e.hasSecret && !call.IsSecret(text) {
			outcome.Value = text
		}
		return outcome
	})
}

// outputEncoder writes the format of encoder from Go values. It runs on the command's goroutine, which must not use the
// interpreter.
type outputEncoder struct {
	isSecret    func(string) bool
	hasSecret   bool
	lastTableID int
}

func (e *outputEncoder) encode(v Value) any {
	switch v := v.(type) {
	case string:
		e.hasSecret = e.hasSecret || e.isSecret(v)
		return storedString(v)
	case map[string]Value:
		e.lastTableID++
		t := &storedTable{ID: e.lastTableID}
		for _, name := range keysOf(v) {
			t.Pairs = append(t.Pairs, name, e.encode(v[name]))
		}
		return t
	}
	return v
}

// timeNow is time.now and os.clock.
func timeNow(s *session, l *lua.LState, _ []Value) int {
	l.Push(lua.LNumber(s.readClock(l)))
	return 1
}

// readClock gives the script the time, in seconds since 1970. Every function that tells the time uses it.
func (s *session) readClock(l *lua.LState) float64 {
	if s.preview != nil {
		s.preview.NoteRead() // the plan now depends on a value from outside the script
	}
	seconds := float64(s.environment().Now().UnixMilli()) / 1000
	return s.trackClockReading(s.recordedTime(l, seconds)) // undo functions need the same times too
}

// recordedTime returns the time that an earlier execution got at the current line, or else a new reading.
func (s *session) recordedTime(l *lua.LState, actual float64) float64 {
	scope := s.scopeOf(l)
	if isRecording := scope != nil; !isRecording {
		return actual
	}
	// A plan that has used an unknown value may take another path through the script than its run.
	isIncompletePlan := s.preview != nil && len(s.preview.Gaps()) > 0
	seconds, ok := scope.ReadClock(s.currentLineKey(l), actual, isIncompletePlan)
	if !ok { // a resume is replaying a completed step(name, fn), which originally read no clock here
		s.raiseDiverged(l)
	}
	return seconds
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
