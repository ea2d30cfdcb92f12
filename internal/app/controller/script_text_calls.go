package controller

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/lua"
)

// Some checks must know what a Lua script calls without running it. They look at the calls task(NAME, ARGUMENTS) in its
// text. Each is a lua.Use, whose Args are the literal values; a value that the script computes appears as nil.

// taskCalls are the places where the session's script calls task.
func (s *session) taskCalls() []lua.Use {
	return slices.DeleteFunc(s.script.Code.Uses(), func(u lua.Use) bool { return u.Name != "task" })
}

// calledName is the module or runbook of a call, or "" if the script computes the name.
func calledName(call lua.Use) (name string) {
	if len(call.Args) > 0 {
		name, _ = call.Args[0].(string)
	}
	return name
}

// requestOfCall builds the request for a runbook that a script calls. It passes the literal arguments; computed
// arguments keep their defaults.
func (s *session) requestOfCall(name string, call lua.Use) Request {
	r := s.req
	r.Runbook, r.Arguments, r.ArgumentsInFile = name, nil, true
	if s.book.Cluster != nil {
		r.Cluster = s.book.Cluster.Name
	}
	if len(call.Args) < 2 {
		return r
	}
	args, _ := call.Args[1].(map[string]lua.Value)
	for _, argument := range slices.Sorted(maps.Keys(args)) {
		if text, err := argumentText(args[argument]); err == nil && isLiteralValue(args[argument]) {
			r.Arguments = append(r.Arguments, argument+"="+text)
		}
	}
	return r
}

// isLiteralValue reports whether a value is written out in full, with no computed part.
func isLiteralValue(v lua.Value) bool {
	computed := func(item lua.Value) bool { return !isLiteralValue(item) }
	switch v := v.(type) {
	case []lua.Value:
		return !slices.ContainsFunc(v, computed)
	case map[string]lua.Value:
		return !slices.ContainsFunc(slices.Collect(maps.Values(v)), computed)
	}
	return v != nil
}
