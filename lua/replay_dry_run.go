package lua

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// Somebody may change a host between a script's failure and its resume. To find out, the resume first executes the script in a dry
// run, which changes nothing, and checks the recorded calls again. The outcome of such a check is the call's present "answer":
//
//  1. A lookup of guests answers with the present state of the guests that it selected originally.
//  2. A call that declares a state, such as host:write, answers whether that state is still in effect.
//  3. A read, such as host:read, answers with the result that it returns now.
//  4. Any other call, such as a command that has changed something, has no answer.
//
// Cases 2 and 3 use call.Probe, which is unrelated to a module's probes: the call reads from the host, but any change is
// intercepted.
//
// A replay.Answer holds a result, such as "abc", in several forms:
//
//	Value                          JSON, for the comparison
//	Text                           abc, for the user
//	WithOtherText, WithLongerText  JSON of "0" and "abc1"; a dry run with these shows which later calls depend on the result

// declarativeCalls make a change only if the state that they declare is not in effect.
var declarativeCalls = []string{"task", "host:write", "guest:set", "guest:start", "guest:shutdown", "guest:snapshot"}

// visitCall registers a call with the dry run, and gives it the call's present answer if it needs one.
func (s *session) visitCall(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) {
	recordedResults, changed := call.Recorded()
	needsAnswer := call.Visit(func() replay.Description { return s.describeCall(l, name, args, recordedResults) })
	if !needsAnswer {
		return
	}
	if name == "cluster:guests" || name == "cluster:guest" {
		call.SetAdjustedAnswer(s.currentGuestsAnswer(l, recordedResults)) // case 1; the answer leaves out the run's own changes
		return
	}
	isCommand := name == "task" && args[0] == "command" // this task declares no state, but it may be a read
	declares := slices.Contains(declarativeCalls, name) && !isCommand
	reads := callReadsState(name, args) || isCommand
	if !declares && (changed || !reads) {
		return // case 4
	}
	probe, step := call.Probe(), s.steps[l]
	values, err := s.outside(func(ctx context.Context) ([]Value, error) { // other Lua threads may run meanwhile
		return f.Call(within(probe.In(ctx), step), args)
	})
	s.must(l, s.meter.over) // raises an error in Lua if the script has been ended, for example by a limit
	triedToChange := probe.HasBegun()
	var unknown replay.Answer
	switch {
	case declares && err != nil:
		call.SetAnswer(unknown)
	case declares && triedToChange:
		call.SetAnswer(replay.Answer{Value: replay.NotInEffect})
	case declares:
		call.SetAnswer(replay.Answer{Value: replay.InEffect})
	case triedToChange: // it is no longer a mere read
		call.SetAnswer(unknown)
	default:
		call.SetAnswer(s.encodeAnswer(l, name, args, values, err))
	}
}

// callReadsState is false for a function that is called only for its effect.
func callReadsState(name string, args []Value) bool { return readSubject(name, args, nil) != "" }

// callInDryRun makes a call, pushes its results on the Lua stack, and returns their number. The result of a read, its answer,
// is cached, so that all dry runs get the same one.
func (s *session) callInDryRun(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) int {
	inParallel := s.wide
	dryRunEnded := call.CountUnreplayed(inParallel)
	if dryRunEnded != nil { // The script has passed its last recorded call, or seems to loop forever. Stop it for good.
		s.endScript(l, dryRunEnded)
	}
	if cached := call.KnownAnswer(); cached != "" {
		return s.replayResults(l, name, cached)
	}
	values, err := s.callFunc(l, f, name, args, call)
	s.must(l, s.meter.over) // This error is set if the script was stopped during the call.
	if triedToChange := call.HasBegun(); !triedToChange && callReadsState(name, args) {
		call.SetAnswer(s.encodeAnswer(l, name, args, values, err))
	}
	if err != nil {
		s.raise(l, name, err)
	}
	return len(s.pushAll(l, name, values))
}

// watchOutputUse finds out whether the script reads the output of a recorded change, as in assert(result.stdout == "ready").
// If so, that output may be the reason why the script has failed, and the resume may have to retry the call.
//
// The result is on top of the Lua stack. It is replaced with a placeholder, a table that at first has only the status. When the
// script reads any other field, the placeholder fills in all fields and calls NoteOutputUsed.
func (s *session) watchOutputUse(l *lua.LState, name string, call *replay.Call) {
	_, madeChange := call.Recorded()
	if _, isTable := l.Get(-1).(*lua.LTable); !madeChange || !isTable {
		return
	}
	result, err := s.value(l.Get(-1))
	allFields, isMap := result.(map[string]Value)
	if err != nil || !isMap {
		return
	}
	status := maps.Clone(allFields)
	maps.DeleteFunc(status, func(key string, _ Value) bool { return key != "exit" && key != "changed" })
	watched, err := s.placeholderTable(l, placeholder{function: name, known: status, guessed: allFields, onUse: call.NoteOutputUsed})
	s.must(l, err)
	l.Replace(-1, watched)
}

// encodeAnswer builds an answer from the values or the failure of a call that was just made.
func (s *session) encodeAnswer(l *lua.LState, name string, args, values []Value, failure error) replay.Answer {
	var stored storedResults
	if failure != nil {
		stored.Error = failure.Error()
		values = nil
	}
	defer l.SetTop(l.GetTop()) // pops what pushAll leaves on the Lua stack
	hasSecret := false
	noteSecret := func(text string) (refuse bool) { // The encoder passes each string to it, including the keys of tables.
		hasSecret = hasSecret || s.scopeOf(l).IsSecret(text)
		return false
	}
	var err error
	if stored.Values, err = (&encoder{s: s, isSecret: noteSecret}).encodeAll(s.pushAll(l, name, values)); err != nil {
		return replay.Answer{}
	}
	encoded := stored.text()
	answer := s.answerFromStored(l, args, encoded)
	answer.Secret = answer.Secret || hasSecret
	answer.ChecksumText = encoded // Only a result that was just read gets a checksum.
	// A command's exit status is an answer. Any other failure, such as a lost connection, says nothing about the host.
	_, exited := errors.AsType[*exitError](failure)
	answer.DoNotRecord = failure != nil && !exited
	return answer
}

// exitError is the failure of a command that has run to its end.
type exitError struct{ error }

// Unwrap gives the failure.
func (e *exitError) Unwrap() error { return e.error }

// answerFromStored builds an answer from the JSON of storedResults. Invalid JSON gives the zero value, an unknown answer.
func (s *session) answerFromStored(l *lua.LState, args []Value, text string) (a replay.Answer) {
	var stored storedResults
	if json.Unmarshal([]byte(text), &stored) != nil {
		return a
	}
	var texts []string
	a.Value = stored.textWithStrings(func(text string) string {
		texts = append(texts, text)
		return text
	})
	a.WithOtherText = stored.textWithStrings(func(string) string { return "0" })
	a.WithLongerText = stored.textWithStrings(func(text string) string { return text + "1" })
	if len(stored.Values) == 1 {
		a.SingleString, _ = stored.Values[0].(string)
	}
	a.Failed = stored.Error != ""
	// The strings are also checked one by one, because their encoding in JSON can hide a secret.
	texts = append(texts, stored.Error, a.Value)
	a.Secret = slices.ContainsFunc(texts, s.scopeOf(l).IsSecret)
	a.Text = cmp.Or(stored.Error, showStored(stored.Values))
	if optionsOf(args)["sensitive"] == true {
		a.Text = bullets // the mask for secrets
	}
	return a
}

// textWithStrings returns the JSON of the values and the error, with each string in the values changed.
func (r storedResults) textWithStrings(change func(string) string) string {
	values, _ := changeStrings(r.Values, change).([]any)
	return storedResults{Values: values, Error: r.Error}.text()
}

// changeStrings copies a stored value, and changes the strings in it except for the keys of tables.
func changeStrings(stored any, change func(string) string) any {
	switch v := stored.(type) {
	case string:
		return change(v)
	case []any:
		return lists.Map(v, func(item any) any { return changeStrings(item, change) })
	case map[string]any:
		v = maps.Clone(v)
		if v["items"] != nil {
			v["items"] = changeStrings(v["items"], change)
		}
		if encoded, isBinary := v["bytes"].(string); isBinary {
			data, _ := base64.StdEncoding.DecodeString(encoded) // the decoder reports a damaged value
			return storedString(change(string(data)))
		}
		if pairs, has := v["pairs"].([]any); has {
			pairs = slices.Clone(pairs)
			for i := 1; i < len(pairs); i += 2 {
				pairs[i] = changeStrings(pairs[i], change)
			}
			v["pairs"] = pairs
		}
		return v
	}
	return stored
}

// showStored writes a stored value for people. Strings are not quoted, so that secrets in them can be masked.
func showStored(stored any) string {
	switch v := stored.(type) {
	case nil:
		return "nil"
	case []any:
		return strings.Join(lists.Map(v, showStored), ", ")
	case map[string]any:
		items, _ := v["items"].([]any)
		parts := lists.Map(items, showStored)
		pairs, _ := v["pairs"].([]any)
		for i := 1; i < len(pairs); i += 2 {
			parts = append(parts, showStored(pairs[i-1])+" = "+showStored(pairs[i]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	return fmt.Sprint(stored)
}
