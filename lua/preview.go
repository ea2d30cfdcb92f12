package lua

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/preview"
	lua "github.com/yuin/gopher-lua"
)

// The plan of a script comes from a preview: the script runs, its reads are performed, and its changes are only listed.
// A script that installs a package and then reads the package's version therefore sees another value than it will in
// the real run. This file reports such lines, called gaps, to session.preview, and the plan shows that it is incomplete
// from there on.

// callInPreview calls an API function through perform, and records a gap if the real run may get a different result.
// name is the qualified name, such as "host:run". perform finds the preview.Call in its context, and notes there
// whether it skipped a change.
func (s *session) callInPreview(l *lua.LState, f *Func, name string, args []Value, perform func(context.Context) ([]Value, error)) ([]Value, error) {
	if inParallel := s.wide; inParallel {
		s.preview.NoteBranch() // the real run may make the calls in another order
	}
	argsShowExactChange := f.Name == "run" || f.Name == "write" // they hold the command or the file's content
	call := &preview.Call{Literal: argsShowExactChange}
	call.Subject, _ = subjectOf(args)
	if skipsSleep := name == "time.sleep" && !s.preview.Waits(); skipsSleep {
		// SkipPause fails after many sleeps without a change: the script is polling, perhaps forever.
		if err := s.preview.SkipPause(); err != nil {
			s.noteGap(l, "waits")
			return nil, s.meter.end(err)
		}
	}
	// outside lets the other Lua threads run meanwhile, so lastCall, which noteGap uses, must be set afterwards.
	values, err := s.outside(func(ctx context.Context) ([]Value, error) { return perform(call.In(ctx)) })
	s.lastCall = fmt.Sprint(name, args)
	if mayBePlannedDifferently := call.Doubt != ""; mayBePlannedDifferently {
		s.noteGap(l, call.Doubt)
	}
	if call.Skipped && err == nil {
		// The results of a skipped change are guesses. Placeholders record a gap only if the script uses them.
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

// noteGapIfReadMayDiffer records a gap if a call has read something that an earlier, skipped call may affect.
func (s *session) noteGapIfReadMayDiffer(l *lua.LState, f *Func, name string, args []Value, subject preview.Subject) {
	source := sourceOf(name)
	if source == readsNothing {
		return
	}
	isArbitraryCommand := f.Name == "run" || f.Name == "query" // it may also look at other machines
	read := preview.Read{Source: source, Subject: subject, Raw: isArbitraryCommand}
	if f.Name == "read" {
		read.Path = fmt.Sprint(args[1]) // args[0] is the host
	}
	if why := s.preview.Doubt(read); why != "" {
		s.noteGap(l, why)
	}
}

// noteGap records that the plan is incomplete from the current line on. It ends a script that is in an endless loop.
func (s *session) noteGap(l *lua.LState, why string) {
	gap := preview.Gap{Why: why}
	gap.File, gap.Line = s.currentLine(l)
	if err := s.preview.Note(gap, s.lastCall); err != nil {
		s.must(l, s.meter.end(err)) // raises a Lua error that pcall cannot catch
	}
}

const readsNothing preview.Source = 0

// sourceOf returns the kind of thing that an API function reads.
func sourceOf(function string) preview.Source {
	switch function {
	case "host:run", "host:query", "host:read", "host:facts":
		return preview.Host
	case "guest:run", "guest:query", "cluster:guest":
		return preview.Guest
	}
	switch {
	case strings.HasPrefix(function, "guest:"): // those that change a guest read it first
		return preview.GuestConfig
	case strings.HasPrefix(function, "cluster:"):
		return preview.Cluster
	case strings.HasPrefix(function, "http."):
		return preview.Server
	}
	return readsNothing
}

// subjectOf finds the host or guest that a list of values begins with.
func subjectOf(values []Value) (about preview.Subject, found bool) {
	if len(values) == 0 {
		return about, false
	}
	switch v := values[0].(type) {
	case hostObject:
		return preview.Subject{Host: v.Name()}, true
	case guestObject:
		about.Guest, found = v.Fields()["id"].(int)
	}
	return about, found
}

// watchGlobals wraps the Lua functions, such as pairs and pcall, through which a script can depend on the outcome of a
// skipped call without indexing its result. The wrappers record a gap.
func (s *session) watchGlobals() {
	wrapGlobal := func(name string, wrapper func(l *lua.LState, original lua.LGFunction) int) {
		if f, ok := s.state.GetGlobal(name).(*lua.LFunction); ok && f.IsG { // IsG: implemented in Go
			watched := *f
			watched.GFunction = func(l *lua.LState) int { return wrapper(l, f.GFunction) }
			s.state.SetGlobal(name, &watched)
		}
	}
	for _, name := range []string{"pairs", "next", "rawget", "setmetatable"} {
		wrapGlobal(name, func(l *lua.LState, original lua.LGFunction) int {
			if t, ok := l.Get(1).(*lua.LTable); ok {
				s.resolvePlaceholder(l, t, "")
			}
			return original(l)
		})
	}
	for _, name := range []string{"pcall", "xpcall"} {
		wrapGlobal(name, func(l *lua.LState, original lua.LGFunction) int {
			s.preview.NoteBranch() // after a failure, the real run omits the rest of the protected function
			skippedBefore := s.preview.Skipped()
			results := original(l)
			if s.preview.Skipped() > skippedBefore {
				s.noteGap(l, "catches the failure of a change, and the plan assumes that it succeeds")
			}
			return results
		})
	}
}
