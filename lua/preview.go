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
	if s.wide { // inside parallel()
		s.preview.NoteBranch()
	}
	call := &preview.Call{Literal: f.Name == "run" || f.Name == "write"}
	call.Subject, _ = subjectOf(args)
	if name == "time.sleep" && !s.preview.Waits() {
		if err := s.preview.SkipPause(); err != nil {
			s.noteGap(l, "waits")
			return nil, s.meter.end(err)
		}
	}
	values, err := s.outside(func(ctx context.Context) ([]Value, error) { return perform(call.In(ctx)) })
	s.lastCall = fmt.Sprint(name, args)
	if call.Doubt != "" {
		s.noteGap(l, call.Doubt)
	}
	if call.Skipped && err == nil {
		return s.placeholders(l, name, call, values), nil
	}
	if name == "task" {
		s.preview.NoteRead()
	}
	read := preview.Read{Source: sourceOf(name), Subject: call.Subject}
	if read.Source == 0 {
		return values, err
	}
	if about, found := subjectOf(values); found && err == nil {
		read.Subject = about
	}
	read.Raw = f.Name == "run" || f.Name == "query"
	if f.Name == "read" {
		read.Path = fmt.Sprint(args[1])
	}
	if why := s.preview.Doubt(read); why != "" {
		s.noteGap(l, why)
	}
	return values, err
}

// noteGap records that the plan is incomplete from the current line on. It ends a script that is in an endless loop.
func (s *session) noteGap(l *lua.LState, why string) {
	gap := preview.Gap{Why: why}
	gap.File, gap.Line = s.currentLine(l)
	if err := s.preview.Note(gap, s.lastCall); err != nil {
		s.must(l, s.meter.end(err))
	}
}

// sourceOf returns the kind of thing that an API function reads, or 0 if the function reads nothing.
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
	return 0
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
		if f, ok := s.state.GetGlobal(name).(*lua.LFunction); ok && f.IsG {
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
			s.preview.NoteBranch()
			before := s.preview.Skipped()
			results := original(l)
			if s.preview.Skipped() > before {
				s.noteGap(l, "catches the failure of a change, and the plan assumes that it succeeds")
			}
			return results
		})
	}
}
