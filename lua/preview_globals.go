package lua

import lua "github.com/yuin/gopher-lua"

// The preview of a script skips changes, and gives the script placeholders for their results. If the script depends on
// such a result, the plan must say that it is incomplete: it has a gap. A placeholder notices by itself when it is indexed.
// This file covers the two other ways to depend on a skipped change, by wrapping Lua's global functions:
//   - pairs and similar functions reach into a table without indexing it;
//   - pcall tells the script whether the change has succeeded.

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
