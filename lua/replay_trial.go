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
	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// A trial is a dry run of a script against its recorded calls. Package replay uses trials to decide what a resume can
// skip. This file describes each call to that package, and finds the call's current answer: the result that a read
// returns now, or whether a change is still in effect.

// declarativeCalls make a change only if the state that they declare is not in effect.
var declarativeCalls = []string{"task", "host:write", "guest:set", "guest:start", "guest:shutdown", "guest:snapshot"}

// visitCall registers a call with the trial. If the trial needs the current answer, visitCall probes for it without
// making a change.
func (s *session) visitCall(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) {
	stored, changed := call.Recorded()
	if !call.Visit(func() replay.Description { return s.describeCall(l, name, args, stored) }) {
		return
	}
	declares := slices.Contains(declarativeCalls, name)
	reads := readSubject(name, args, nil) != ""
	if name == "task" && args[0] == "command" {
		declares, reads = false, true
	}
	if name == "cluster:guests" || name == "cluster:guest" {
		call.SetOwnAnswer(s.currentGuestsAnswer(l, stored))
		return
	}
	if !declares && (changed || !reads) {
		return
	}
	probe, step := call.Probe(), s.steps[l]
	values, err := s.outside(func(ctx context.Context) ([]Value, error) {
		return f.Call(within(probe.In(ctx), step), args)
	})
	s.must(l, s.meter.over)
	var answer replay.Answer
	switch {
	case !declares && !probe.HasBegun():
		answer = s.encodeAnswer(l, name, args, values, err)
	case !declares || err != nil:
	case probe.HasBegun():
		answer.Value = replay.NotInEffect
	default:
		answer.Value = replay.InEffect
	}
	call.SetAnswer(answer)
}

// callInTrial makes a call that a trial does not replay. All trials get the same answer to a read.
func (s *session) callInTrial(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) int {
	known, err := call.KnownAnswer(s.wide)
	if err != nil {
		s.must(l, s.meter.end(err))
	}
	if known != "" {
		return s.replayResults(l, name, known)
	}
	values, err := s.callFunc(l, f, name, args, call)
	s.must(l, s.meter.over)
	if !call.HasBegun() && readSubject(name, args, nil) != "" {
		call.SetAnswer(s.encodeAnswer(l, name, args, values, err))
	}
	if err != nil {
		s.raise(l, name, err)
	}
	return len(s.pushAll(l, name, values))
}

// exitError is the failure of a command that has run to its end.
type exitError struct{ error }

// Unwrap gives the failure.
func (e *exitError) Unwrap() error { return e.error }

func (s *session) encodeAnswer(l *lua.LState, name string, args, values []Value, failure error) replay.Answer {
	var stored storedResults
	if failure != nil {
		stored.Error = failure.Error()
		values = nil
	}
	defer l.SetTop(l.GetTop())
	var err error
	if stored.Values, err = (&encoder{s: s}).encodeAll(s.pushAll(l, name, values)); err != nil {
		return replay.Answer{}
	}
	text := stored.text()
	answer := s.answerFromStored(l, args, text)
	answer.Comparable = text
	_, exited := errors.AsType[*exitError](failure)
	answer.Unavailable = failure != nil && !exited
	return answer
}

// answerFromStored builds an answer from the JSON of storedResults. The answer includes two variants with altered
// strings, with which a trial can test whether the script depends on the result.
func (s *session) answerFromStored(l *lua.LState, args []Value, text string) (a replay.Answer) {
	var stored storedResults
	if json.Unmarshal([]byte(text), &stored) != nil {
		return a
	}
	variant := func(change func(string) string) string {
		values, _ := changeStrings(stored.Values, change).([]any)
		return storedResults{Values: values, Error: stored.Error}.text()
	}
	isSecret := s.scopeOf(l).IsSecret
	a.Value = variant(func(text string) string {
		a.Secret = a.Secret || isSecret(text)
		return text
	})
	a.Blank = variant(func(string) string { return "0" })
	a.Extended = variant(func(text string) string { return text + "1" })
	if len(stored.Values) == 1 {
		a.Whole, _ = stored.Values[0].(string)
	}
	a.Failed = stored.Error != ""
	a.Secret = a.Secret || isSecret(stored.Error) || isSecret(a.Value)
	a.Text = cmp.Or(stored.Error, showStored(stored.Values))
	if optionsOf(args)["sensitive"] == true {
		a.Text = bullets
	}
	return a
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

func optionsOf(args []Value) (options map[string]Value) {
	if len(args) > 0 {
		options, _ = args[len(args)-1].(map[string]Value)
	}
	return options
}

func (s *session) describeCall(l *lua.LState, name string, args []Value, stored string) replay.Description {
	d := replay.Description{Function: name, Work: name, Reads: readSubject(name, args, nil), First: s.answerFromStored(l, args, stored)}
	d.Machine = changedSubject(name, args)
	d.Arguments = callTexts(name, args)
	about, _ := subjectOf(args)
	if name == "task" {
		about.Host = s.onlyHost(optionsOf(args)["hosts"])
		d.Work += " " + Show(args[0])
	}
	switch {
	case name == "time.sleep":
		d.Machine = ""
	case about.Guest != 0:
		d.Host = fmt.Sprint("guest ", about.Guest)
	case about.Host != "":
		d.Host = about.Host
		d.Machine = replay.Subject("host/" + about.Host)
	}
	if strings.Contains(name, ":") && len(args) > 1 {
		switch what := args[1].(type) {
		case string:
			d.Work += " " + what
		case []string:
			d.Work += " " + strings.Join(what, " ")
		}
	}
	d.Command = strings.HasSuffix(name, ":run") || d.Work == "task command" || d.Work == "task script"
	if name == "task" && optionsOf(args)["sensitive"] != true {
		for _, key := range []string{"name", "path", "run"} {
			if what, isText := optionsOf(args)[key].(string); isText {
				d.Work += " " + what
			}
		}
	}
	d.Cached = name == "cluster:api" && strings.Trim(fmt.Sprint(args[1]), "/") == "cluster/resources"
	d.Volatile = isVolatile(name, args)
	d.Unchecked = d.Command && optionsOf(args)["check"] == false
	if name == "host:read" && stored == (storedResults{Values: []any{nil}}).text() {
		d.AsSuccess = storedResults{Values: []any{""}}.text()
	}
	if out := storedOutput(name, stored); out != nil {
		d.HasOutput = out["stdout"] != "" || out["stderr"] != ""
		if out["exit"] != 0.0 {
			success := &storedTable{ID: 1, Pairs: []any{"exit", 0, "stderr", "", "stdout", out["stdout"]}}
			d.AsSuccess = storedResults{Values: []any{success}}.text()
		}
	}
	return d
}

// onlyHost is the host of a task that names exactly one, or "".
func (s *session) onlyHost(hosts Value) string {
	if list, isList := hosts.([]Value); isList && len(list) == 1 {
		hosts = list[0]
	}
	name := Show(hosts)
	if slices.ContainsFunc(s.environment().Hosts, func(h Host) bool { return h.Name() == name }) {
		return name
	}
	return ""
}

// storedOutput gives the fields of a command's stored result; nil for any other result.
func storedOutput(name, text string) map[string]any {
	var stored struct {
		Values []storedTable `json:"values"`
	}
	if !strings.HasSuffix(name, ":run") || json.Unmarshal([]byte(text), &stored) != nil || len(stored.Values) != 1 {
		return nil
	}
	fields, pairs := map[string]any{}, stored.Values[0].Pairs
	for i := 1; i < len(pairs); i += 2 {
		fields[fmt.Sprint(pairs[i-1])] = pairs[i]
	}
	return fields
}

// watchResult replaces the replayed result of a change with a table that notices whether the script reads its output.
func (s *session) watchResult(l *lua.LState, name string, call *replay.Call) {
	_, changed := call.Recorded()
	if _, isTable := l.Get(-1).(*lua.LTable); !changed || !isTable {
		return
	}
	value, err := s.value(l.Get(-1))
	fields, isMap := value.(map[string]Value)
	if err != nil || !isMap {
		return
	}
	known := maps.Clone(fields)
	maps.DeleteFunc(known, func(key string, _ Value) bool { return key != "exit" && key != "changed" })
	watched, err := s.placeholderTable(l, placeholder{function: name, known: known, guessed: fields, onUse: call.NoteOutputUsed})
	s.must(l, err)
	l.Replace(-1, watched)
}
