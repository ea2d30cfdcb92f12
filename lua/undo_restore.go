package lua

import (
	"fmt"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// Suppose that a script reads a setting into the local variable `before`, and registers an undo function that writes `before`
// back. If the run crashes, another process must call that function. It rebuilds the function in two steps:
//
//  1. It runs the script's preamble, the code before the first access to a host or server. That recreates functions and secrets.
//  2. This file restores the rest from the original run's record: the globals, the upvalues (the outer locals of a function,
//     such as `before`), and the clock. The record lists variables as alternating names and values.

// restoreVariables sets the variables that a function uses to their recorded values.
func (s *session) restoreVariables(l *lua.LState, f *lua.LFunction, record undoRecord) error {
	d := s.newRestorer(l)
	if _, err := d.decode(record.Function, f); err != nil { // This sets the upvalues of f.
		return err
	}
	globals := s.state.G.Global
	for i := 0; i+1 < len(record.Globals); i += 2 {
		name, _ := record.Globals[i].(string)
		fromPreamble := globals.RawGetString(name)
		value, err := d.decode(record.Globals[i+1], fromPreamble)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if !s.isLibrary(fromPreamble) {
			globals.RawSetString(name, value)
			s.undos.invocation.restored[s.globalKey(name)] = true
		}
	}
	if err := s.restoreModules(d); err != nil {
		return err
	}
	return s.refuseUnrecorded(l)
}

// newRestorer returns a decoder whose decode method takes a recorded value, and the preamble's value of the same variable.
// A node could have forged the record, so classifyRestoredText notes each string in which the two differ.
func (s *session) newRestorer(l *lua.LState) *decoder {
	d := &decoder{s: s, l: l, stringHook: s.undos.invocation.classifyRestoredText}
	d.decodeHook = d.decodeUndoPlaceholder
	return d
}

// decodeUndoPlaceholder decodes the objects that stand in the record for secrets and code. It does not handle ordinary data.
func (d *decoder) decodeUndoPlaceholder(stored map[string]any, fromPreamble lua.LValue) (v lua.LValue, handled bool, err error) {
	if index, isInPrivateFile := stored["private"].(float64); isInPrivateFile { // a possible secret, kept on the controller
		v, err = decodePrivate(d, int(index), fromPreamble)
		return v, true, err
	}
	if upvalues, isFunction := stored["upvalues"].([]any); isFunction {
		f, isStillFunction := fromPreamble.(*lua.LFunction)
		if !isStillFunction || f.IsG { // An edit has removed the Lua function, so a dummy receives its upvalues.
			f = &lua.LFunction{Proto: &lua.FunctionProto{}}
		}
		return fromPreamble, true, restoreUpvalues(d, f, upvalues)
	}
	if stored["preamble"] != nil {
		return fromPreamble, true, nil
	}
	return nil, false, nil
}

// restoreUpvalues sets the upvalues of f. It decodes even those that f no longer has, because other variables may share their tables.
func restoreUpvalues(d *decoder, f *lua.LFunction, stored []any) error {
	for i := 0; i+1 < len(stored); i += 2 {
		name, _ := stored[i].(string)
		index := slices.Index(f.Proto.DbgUpvalues, name)
		fromPreamble := lua.LValue(lua.LNil)
		if index >= 0 {
			fromPreamble = f.Upvalues[index].Value()
		}
		value, err := d.decode(stored[i+1], fromPreamble)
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
		neverRecorded := entry.undoValue.Type() == lua.LTFunction || isSecret(entry.undoValue) || s.isLibrary(entry.undoValue)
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
