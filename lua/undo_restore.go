package lua

import (
	"fmt"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// An undo function is a Lua function that a script registers with undo.call to revert a change. It may run later in
// another process, which first runs the script's preamble (the code before the first call that may access a host or a
// server) to recreate functions and secrets. This file then overwrites the function's other variables with the values
// from the original run. The record lists globals and upvalues (the outer locals of a closure) as alternating names and
// values.

// restoreVariables sets the variables that a function uses to their recorded values.
func (s *session) restoreVariables(l *lua.LState, f *lua.LFunction, record undoRecord) error {
	d := s.newRestorer(l)
	// Decoding a function sets its upvalues in place; see newRestorer.
	if _, err := d.decode(record.Function, f); err != nil {
		return err
	}
	globals := s.state.G.Global
	for i := 0; i+1 < len(record.Globals); i += 2 {
		name, _ := record.Globals[i].(string)
		old := globals.RawGetString(name)
		value, err := d.decode(record.Globals[i+1], old)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if !s.isLibrary(old) {
			globals.RawSetString(name, value)
			s.undos.invocation.restored[s.globalKey(name)] = true
		}
	}
	if err := s.restoreModules(d); err != nil {
		return err
	}
	return s.refuseUnrecorded(l)
}

// newRestorer makes a decoder that takes code and secrets from the preamble that has just run.
// old is the value that the preamble has put in the same place. The hook handles three stored forms:
//
//	{"private": INDEX}   a possible secret, which is kept in a file on the controller
//	{"upvalues": [...]}  a function: old, with these upvalues
//	{"preamble": true}   old itself
//
// classifyRestoredText notes strings that differ from old, since a node could have forged them.
func (s *session) newRestorer(l *lua.LState) *decoder {
	d := &decoder{s: s, l: l, compare: s.undos.invocation.classifyRestoredText}
	d.decodeHook = func(stored map[string]any, old lua.LValue) (lua.LValue, bool, error) {
		if index, isPrivate := stored["private"].(float64); isPrivate {
			v, err := decodePrivate(d, int(index), old)
			return v, true, err
		}
		upvalues, isFunction := stored["upvalues"].([]any)
		if !isFunction && stored["preamble"] == nil {
			return nil, false, nil // ordinary data
		}
		if !isFunction {
			return old, true, nil
		}
		if f, isStillFunction := old.(*lua.LFunction); isStillFunction && !f.IsG {
			return f, true, restoreUpvalues(d, f, upvalues)
		}
		// An edit has removed the function from the script. That fails only if it is still used.
		// Any upvalues are decoded and discarded, because other variables may refer to the tables in them.
		withoutUpvalues := &lua.LFunction{Proto: &lua.FunctionProto{}}
		return old, true, restoreUpvalues(d, withoutUpvalues, upvalues)
	}
	return d
}

func restoreUpvalues(d *decoder, f *lua.LFunction, stored []any) error {
	for i := 0; i+1 < len(stored); i += 2 {
		name, _ := stored[i].(string)
		index := slices.Index(f.Proto.DbgUpvalues, name)
		old := lua.LValue(lua.LNil)
		if index >= 0 {
			old = f.Upvalues[index].Value()
		}
		value, err := d.decode(stored[i+1], old) // also without the variable: others may share its tables
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if index >= 0 && !slices.Contains(hiddenNames, name) { // those are helpers that pxrun has inserted
			f.Upvalues[index].SetValue(value)
			d.s.undos.invocation.restored[slotKey{upvalue: f.Upvalues[index]}] = true
		}
	}
	return nil
}

// refuseUnrecorded fails if an edit has given the function a variable whose value in the run is not known.
func (s *session) refuseUnrecorded(l *lua.LState) error {
	invocation := s.undos.invocation
	if hasRecord := invocation.inputs.Record != ""; !hasRecord {
		return nil
	}
	for _, entry := range s.scanUndoVariables(l, invocation.function).usedSlots {
		neverRecorded := entry.value.Type() == lua.LTFunction || isSecret(entry.value) || s.isLibrary(entry.value)
		if entry.isVariable && !neverRecorded && !invocation.restored[entry.slotKey] {
			return fmt.Errorf("the function now uses %s, which the original run did not record: "+
				"revert that edit of the script, and try again", entry.path)
		}
	}
	return nil
}

// replayClock returns the recorded clock readings while the preamble runs. Inside the undo function, the clock
// continues from the time of the registration.
func (invocation *undoInvocation) replayClock(actual float64) float64 {
	if !invocation.called && len(invocation.record.Readings) > 0 {
		reading := invocation.record.Readings[0]
		invocation.record.Readings = invocation.record.Readings[1:]
		return reading
	}
	if hasRecordedTime := invocation.record.Now != 0; !hasRecordedTime {
		return actual
	}
	if invocation.clockResumedAt == 0 {
		invocation.clockResumedAt = actual
	}
	return invocation.record.Now + (actual - invocation.clockResumedAt)
}
