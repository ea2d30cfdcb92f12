package lua

import (
	"bytes"
	"fmt"
	"path/filepath"

	lua "github.com/yuin/gopher-lua"
)

// A script may put the time into an argument, such as the name of a snapshot, so its plan, its run and any resume must
// see the same time. This file passes each reading of the clock through package replay, which returns the time that an
// earlier execution got at the same line.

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
