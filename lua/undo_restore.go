package lua

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// This file gives the function of an undo the variables of its run, and limits what it may reach with them.

// newRestorer makes a decoder that takes code and secrets from the preamble that has just run.
func (s *session) newRestorer(l *lua.LState) *decoder {
	d := &decoder{s: s, l: l, compare: s.undos.due.noteText}
	d.other = func(stored map[string]any, old lua.LValue) (lua.LValue, bool, error) {
		upvalues, isFunction := stored["upvalues"].([]any)
		if !isFunction && stored["preamble"] == nil {
			return nil, false, nil
		}
		if f, stillIs := old.(*lua.LFunction); isFunction && stillIs && !f.IsG {
			return f, true, restoreUpvalues(d, f, upvalues)
		}
		return old, true, nil // it is nil if the script has lost it, and fails only if it is still used
	}
	return d
}

func restoreUpvalues(d *decoder, f *lua.LFunction, stored []any) error {
	for i := 0; i+1 < len(stored); i += 2 {
		name, _ := stored[i].(string)
		at := slices.Index(f.Proto.DbgUpvalues, name)
		old := lua.LValue(lua.LNil)
		if at >= 0 {
			old = f.Upvalues[at].Value()
		}
		value, err := d.decode(stored[i+1], old) // also without the variable: others may share its tables
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if at >= 0 && !slices.Contains(hiddenNames, name) {
			f.Upvalues[at].SetValue(value)
		}
	}
	return nil
}

// restoreVariables sets the variables that a function uses to their recorded values.
func (s *session) restoreVariables(l *lua.LState, f *lua.LFunction, record undoRecord) error {
	d := s.newRestorer(l)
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
		}
	}
	return nil
}

// noteText takes account of a recorded string that the site does not give by itself.
func (due *dueUndo) noteText(text string, old lua.LValue) {
	switch {
	case old == lua.LString(text):
	case due.inputs.Trusted:
		due.named = append(due.named, text)
	case isPlainWord(text):
		due.hasValues = true
	default:
		due.unverified = true
	}
}

// replayClock gives the preamble its readings again. For the function, the time goes on from the registration.
func (due *dueUndo) replayClock(actual float64) float64 {
	if !due.called && len(due.record.Readings) > 0 {
		reading := due.record.Readings[0]
		due.record.Readings = due.record.Readings[1:]
		return reading
	}
	if due.record.Now == 0 {
		return actual
	}
	if due.firstReading == 0 {
		due.firstReading = actual
	}
	return due.record.Now + (actual - due.firstReading)
}

const unverifiedAdvice = "the undo's record comes from the nodes, and has a text that the site does not give, so the undo may reach only " +
	"those nodes. Run pxrun release on the controller that began the run, or give it that run's values with --arg or --var"

// readingCalls change nothing.
var readingCalls = []string{"query", "read", "facts", "config", "snapshots"}

// checkReach refuses a call that the run itself could not have made, or that a forged record could lead astray.
func (due *dueUndo) checkReach(f *Func, name string, args []Value) error {
	if strings.HasPrefix(name, "http.") {
		if due.unverified {
			return errors.New(unverifiedAdvice)
		}
		if due.hasValues {
			address, _ := args[0].(string)
			return checkServer(address, due.named)
		}
	}
	host := ""
	switch receiver := append(slices.Clone(args), nil)[0].(type) {
	case hostObject:
		host = receiver.Name()
	case guestObject:
		host, _ = receiver.Fields()["node"].(string)
	}
	if host == "" || !isRecorded(name) {
		return nil
	}
	options, _ := args[len(args)-1].(map[string]Value)
	reads := slices.Contains(readingCalls, f.Name) || options["changes"] == false
	switch limit := due.inputs.Limit; {
	case due.unverified && !slices.Contains(due.inputs.Keepers, host):
		return errors.New(unverifiedAdvice)
	case limit != nil && !reads && !slices.Contains(limit, host):
		return fmt.Errorf("the --limit of the undo's run excludes %s", host)
	}
	return nil
}
