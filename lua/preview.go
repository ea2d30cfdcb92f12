package lua

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/internal/plan/preview"
	lua "github.com/yuin/gopher-lua"
)

// The plan of a script comes from a preview: the script runs, its reads are performed, and its changes are skipped and
// listed. A script that installs a package and then reads the package's version therefore sees another value than it will
// in the real run. Such a line is a gap, from which on the plan is incomplete. This file reports a gap for a call that:
//  1. sleeps in a loop, waiting for something that the preview will never see;
//  2. may be planned differently in the real run;
//  3. is skipped, if the script then uses its result;
//  4. reads something that a skipped change may affect.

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
