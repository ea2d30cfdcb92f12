package lua

import (
	"context"
	"fmt"
	"maps"

	"github.com/pxrun/pxrun/internal/plan/preview"
	lua "github.com/yuin/gopher-lua"
)

// The plan of a script comes from a preview: the script runs, its reads are performed, and its changes are skipped and listed. A
// script that installs a package and then reads the package's version therefore sees another value than it will in the real run.
// Such a line is a gap, from which on the plan is incomplete. This file reports a gap for a call that:
//  1. sleeps in a loop, waiting for something that the preview will never see;
//  2. may be planned differently in the real run;
//  3. is skipped, if the script then uses its result;
//  4. reads something that a skipped change may affect.
//
// A skipped change returns a placeholder, whose metatable detects a read. session.unread has those that have not been read yet.
// Wrappers of global functions cover the two other ways to depend on a skipped change:
//   - pairs and similar functions reach into a table without indexing it;
//   - pcall tells the script whether the change has succeeded.

// callInPreview calls an API function through perform, and records a gap if the real run may get a different result.
// name is the qualified name, such as "host:run". perform finds the preview.Call in its context, and notes there
// whether it skipped a change.
func (s *session) callInPreview(l *lua.LState, f *Func, name string, args []Value, perform func(context.Context) ([]Value, error)) ([]Value, error) {
	if inParallel := s.wide; inParallel {
		s.preview.NoteBranch() // the real run may make the calls in another order
	}
	argsShowExactChange := f.Name == "run" || f.Name == "write" // They hold the command or content, so the plan can show it as certain.
	call := &preview.Call{Literal: argsShowExactChange}
	call.Subject, _ = subjectOf(args)
	if skipsSleep := name == "time.sleep" && !s.preview.Waits(); skipsSleep {
		// Case 1. SkipSleep fails after many sleeps without a change: the script is polling, perhaps forever.
		if err := s.preview.SkipSleep(); err != nil {
			s.noteGap(l, "waits")
			return nil, s.meter.end(err)
		}
	}
	// outside lets the other Lua threads run meanwhile, so lastCall, which noteGap uses, must be set afterwards.
	values, err := s.outside(func(ctx context.Context) ([]Value, error) { return perform(call.In(ctx)) })
	s.lastCall = fmt.Sprint(name, args)
	if mayBePlannedDifferently := call.Doubt != ""; mayBePlannedDifferently { // Case 2. Doubt is the reason as text, and not a resume's doubt.
		s.noteGap(l, call.Doubt)
	}
	if call.Skipped && err == nil {
		// Case 3. The results of a skipped change are guesses. Placeholders record a gap only if the script uses them.
		return s.placeholders(l, name, call, values), nil
	}
	if name == "task" {
		s.preview.NoteRead() // a task that changes nothing still tells the script about a host
	}
	subject := call.Subject
	if returned, found := subjectOf(values); found && err == nil {
		subject = returned // cluster:guest(100) reads the guest that it returns
	}
	s.noteGapIfReadMayDiffer(l, f, name, args, subject)
	return values, err
}

// noteGapIfReadMayDiffer handles case 4: the call has read something that an earlier, skipped call may affect.
func (s *session) noteGapIfReadMayDiffer(l *lua.LState, f *Func, name string, args []Value, subject preview.Subject) {
	source := sourceOf(name)
	if source == readsNothing {
		return
	}
	isArbitraryCommand := f.Name == "run" || f.Name == "query" // it may also look at other machines
	read := preview.Read{Source: source, Subject: subject, IsCommand: isArbitraryCommand}
	if f.Name == "read" {
		read.Path = fmt.Sprint(args[1]) // args[0] is the host
	}
	if why := s.preview.Doubt(read); why != "" {
		s.noteGap(l, why)
	}
}

// noteGap records that the plan is incomplete from the current line on. It ends a script that keeps coming to a gap with
// the same call (lastCall), because that is an endless loop.
func (s *session) noteGap(l *lua.LState, why string) {
	gap := preview.Gap{Why: why}
	gap.File, gap.Line = s.currentLine(l)
	if err := s.preview.Note(gap, s.lastCall); err != nil {
		s.endScript(l, err)
	}
}

// placeholder is the result of a call that was skipped because the script is only being planned (a preview). Its Lua
// table starts with the known fields. If the script reads another field, the guessed fields are filled in, and the plan
// is marked as incomplete from that line on (a gap).
type placeholder struct {
	function string // such as "host:run"
	call     string // the function with its arguments, by which a polling loop is recognized
	known    map[string]Value
	guessed  map[string]Value
	// onUse, if set, is called instead of recording a gap. See watchOutputUse.
	onUse func()
}

// placeholders replaces the tables among the results of a skipped call with placeholders.
func (s *session) placeholders(l *lua.LState, function string, call *preview.Call, values []Value) []Value {
	for i, v := range values {
		switch v := v.(type) {
		case map[string]Value:
			p := placeholder{function: function, call: s.lastCall, guessed: maps.Clone(v)}
			if changed, has := v["changed"]; has && !call.MayChangeNothing {
				p.known = map[string]Value{"changed": changed}
			}
			values[i] = p
		case string: // the use of a string cannot be detected, so assume that it is used
			s.noteGuess(l, function, "")
		}
	}
	return values
}

// noteGuess records that the script uses the result of a skipped change, or one field of it.
func (s *session) noteGuess(l *lua.LState, function, field string) {
	for o := observationOf(l); o != nil; o = o.outer {
		o.usedGuess = true
	}
	used := "the result of "
	if field != "" {
		used = field + " from "
	}
	s.noteGap(l, "uses "+used+function+", which is known only in the run")
}

func (s *session) placeholderTable(l *lua.LState, p placeholder) (lua.LValue, error) {
	made, err := s.lua(l, p.known)
	if err != nil {
		return nil, err
	}
	t := made.(*lua.LTable)
	t.Metatable = s.newIndexMetatable(func(l *lua.LState) int {
		key := l.Get(2)
		s.resolvePlaceholder(l, t, shortKey(key))
		l.Push(t.RawGet(key))
		return 1
	})
	if s.unread == nil {
		s.unread = map[*lua.LTable]placeholder{}
	}
	s.unread[t] = p
	return t, nil
}

// resolvePlaceholder fills in the guessed fields of t and records the use. It does nothing if t is not a placeholder.
func (s *session) resolvePlaceholder(l *lua.LState, t *lua.LTable, field string) {
	p, ok := s.unread[t]
	if !ok {
		return
	}
	delete(s.unread, t)
	t.Metatable = lua.LNil
	for _, name := range keysOf(p.guessed) {
		if t.RawGetString(name) == lua.LNil {
			value, err := s.lua(l, p.guessed[name])
			s.must(l, err)
			t.RawSetString(name, value)
		}
	}
	if p.onUse != nil {
		p.onUse()
		return
	}
	s.lastCall = p.call
	s.noteGuess(l, p.function, field)
}

// resolvePlaceholdersIn resolves all placeholders nested in a value that the script passes to Go.
func (s *session) resolvePlaceholdersIn(l *lua.LState, v lua.LValue) {
	if len(s.unread) == 0 {
		return
	}
	seen := map[*lua.LTable]bool{}
	for queue := []lua.LValue{v}; len(queue) > 0; queue = queue[1:] {
		t, ok := queue[0].(*lua.LTable)
		if !ok || seen[t] {
			continue
		}
		seen[t] = true
		s.resolvePlaceholder(l, t, "")
		t.ForEach(func(_, item lua.LValue) { queue = append(queue, item) })
	}
}

// watchGlobals installs the wrappers.
func (s *session) watchGlobals() {
	for _, name := range []string{"pairs", "next", "rawget", "setmetatable"} {
		s.wrapGlobalForPreview(name, s.watchRawTableAccess)
	}
	for _, name := range []string{"pcall", "xpcall"} {
		s.wrapGlobalForPreview(name, s.watchProtectedCall)
	}
}

func (s *session) wrapGlobalForPreview(name string, wrapper func(l *lua.LState, original lua.LGFunction) int) {
	if f, ok := s.state.GetGlobal(name).(*lua.LFunction); ok && f.IsG { // IsG: implemented in Go
		watched := *f
		watched.GFunction = func(l *lua.LState) int { return wrapper(l, f.GFunction) }
		s.state.SetGlobal(name, &watched)
	}
}

// watchRawTableAccess records a gap if the first argument is a placeholder.
func (s *session) watchRawTableAccess(l *lua.LState, original lua.LGFunction) int {
	if t, ok := l.Get(1).(*lua.LTable); ok {
		s.resolvePlaceholder(l, t, "")
	}
	return original(l)
}

// watchProtectedCall records a gap if a change was skipped inside the protected function.
func (s *session) watchProtectedCall(l *lua.LState, original lua.LGFunction) int {
	s.preview.NoteBranch() // after a failure, the real run omits the rest of the protected function
	skippedBefore := s.preview.Skipped()
	results := original(l)
	if s.preview.Skipped() > skippedBefore {
		s.noteGap(l, "catches the failure of a change, and the plan assumes that it succeeds")
	}
	return results
}
