package lua

import (
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// Suppose that a script registers an undo function that calls var("proxy"). The undo may run days later in another process,
// after the variable was edited, and must still get the original proxy. The undo's record therefore stores the script's lookups
// in the site: the results of var() and hosts(), and the fields of hosts.
//
// In the original run, noteLookup collects the calls and captureLookups stores their results. When the undo runs,
// replayLookup and replayField return them. A secret is stored as a placeholder, which is then filled from the current site.

// lookup is a call of var() or hosts().
type lookup struct {
	f    *Func
	args []Value
}

func isLookup(name string) bool { return name == "var" || name == "hosts" }

func lookupKey(name string, args []Value) string { return strings.Join(callTexts(name, args), "\n") }

// noteLookup remembers a call that the script makes.
func (s *session) noteLookup(f *Func, args []Value) {
	const maxLookups = 100
	if s.undos.lookups == nil {
		s.undos.lookups = map[string]lookup{}
	}
	if len(s.undos.lookups) < maxLookups {
		s.undos.lookups[lookupKey(f.Name, args)] = lookup{f, args}
	}
}

// addLiteralLookups adds the lookups with literal arguments in the script's source. The undo function may make a lookup
// that the script has not made yet.
func (s *session) addLiteralLookups() {
	for _, use := range s.script.Uses() {
		i := slices.IndexFunc(s.call.API.Funcs, func(f Func) bool { return f.Name == use.Name })
		if i < 0 || !isLookup(use.Name) || !use.Called {
			continue
		}
		f := &s.call.API.Funcs[i]
		var firstArg Value // nil for hosts()
		if len(use.Args) > 0 {
			firstArg = use.Args[0]
		}
		if arg, err := f.Params[0].convert(firstArg); err == nil {
			s.noteLookup(f, []Value{arg})
		}
	}
}

// captureLookups fills the undo's record. It repeats each noted call to get its result, and leaves out those that fail.
func (c *undoCapture) captureLookups() {
	s := c.session
	if !s.undos.hasLiteralLookups {
		s.undos.hasLiteralLookups = true
		s.addLiteralLookups()
	}
	c.recordedLookups = len(s.undos.lookups) // This count later shows whether the script has made further lookups.
	c.record.Lookups = map[string]any{}
	for key, call := range s.undos.lookups {
		if values, err := call.f.Call(s.meter.ctx, call.args); err == nil {
			name, _ := call.args[0].(string)
			c.addLookup(key, name, values[0])
		}
	}
	// The undo may use any host, so each field that its code mentions is stored for all hosts.
	for _, field := range hostClass().Fields {
		if field.Name == "name" || !c.codeMentions(field.Name) {
			continue
		}
		for _, h := range s.environment().Hosts {
			c.addLookup(lookupKey(field.Name, []Value{hostObject{h}}), field.Name, field.Get(hostObject{h}))
		}
	}
}

// codeMentions reports whether the undo function, or one that it can call, has a name in its code.
func (c *undoCapture) codeMentions(name string) bool {
	var mentions func(p *lua.FunctionProto) bool
	mentions = func(p *lua.FunctionProto) bool {
		return slices.Contains(p.Constants, lua.LValue(lua.LString(name))) || slices.ContainsFunc(p.FunctionPrototypes, mentions)
	}
	for f := range c.functions {
		if mentions(f.Proto) {
			return true
		}
	}
	return false
}

// addLookup records one result. name is that of the variable or field, and helps to recognise a secret.
func (c *undoCapture) addLookup(key, name string, result Value) {
	value, err := c.session.lua(c.thread, result)
	if err != nil {
		return
	}
	e := &encoder{s: c.session, encodeHook: func(path string, v lua.LValue) (replacement any, replace bool, _ error) {
		text, isText := v.(lua.LString)
		isSecretString := isText && (c.session.isSecretText(string(text)) || looksSecret(path, string(text)))
		return preambleMarker, isSecretString || isSecret(v), nil // The marker tells the decoder to use the current value.
	}}
	if stored, err := e.encode(name, value); err == nil {
		c.record.Lookups[key] = stored
	}
}

// replayField gives an undo the value that the field of an object had in its run.
func (s *session) replayField(l *lua.LState, o Object, name string, now lua.LValue) lua.LValue {
	if !s.undos.isRunningUndo() {
		return now
	}
	stored, known := s.undos.invocation.record.Lookups[lookupKey(name, []Value{o})]
	if !known {
		return now
	}
	value, err := s.newRestorer(l).decode(stored, now) // the current value supplies the secrets
	s.must(l, err)
	return value
}

// replayLookup pushes the recorded result of a call onto the Lua stack. It returns false if there is none.
func (s *session) replayLookup(l *lua.LState, f *Func, args []Value) bool {
	stored, known := s.undos.invocation.record.Lookups[lookupKey(f.Name, args)]
	if !known {
		return false
	}
	now := lua.LValue(lua.LNil)
	if values, err := f.Call(s.meter.ctx, args); err == nil {
		now, err = s.lua(l, values[0])
		s.must(l, err)
	}
	value, err := s.newRestorer(l).decode(stored, now) // the current value supplies the secrets
	if err != nil {
		s.raise(l, f.Name, err)
	}
	l.Push(value)
	return true
}
