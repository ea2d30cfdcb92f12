package lua

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// This file restores the recorded variables of an undo function before it runs (see Script.Undo). A record from a node
// could be forged, so the file also restricts the hosts and servers that the function may access.

// newRestorer makes a decoder that takes code and secrets from the preamble that has just run.
func (s *session) newRestorer(l *lua.LState) *decoder {
	d := &decoder{s: s, l: l, compare: s.undos.invocation.classifyRestoredText}
	d.decodeHook = func(stored map[string]any, old lua.LValue) (lua.LValue, bool, error) {
		if index, isPrivate := stored["private"].(float64); isPrivate {
			v, err := decodePrivate(d, int(index), old)
			return v, true, err
		}
		upvalues, isFunction := stored["upvalues"].([]any)
		if !isFunction && stored["preamble"] == nil {
			return nil, false, nil
		}
		if f, stillIs := old.(*lua.LFunction); isFunction && stillIs && !f.IsG {
			return f, true, restoreUpvalues(d, f, upvalues)
		}
		// old is nil if an edit has removed the value from the script. That fails only if the value is still used.
		return old, true, restoreUpvalues(d, &lua.LFunction{Proto: &lua.FunctionProto{}}, upvalues)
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
			d.s.undos.invocation.restored[slotKey{upvalue: f.Upvalues[at]}] = true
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
			s.undos.invocation.restored[s.globalKey(name)] = true
		}
	}
	if err := s.restoreModules(d); err != nil {
		return err
	}
	return s.refuseUnrecorded(l)
}

// refuseUnrecorded fails if an edit has given the function a variable whose value in the run is not known.
func (s *session) refuseUnrecorded(l *lua.LState) error {
	due := s.undos.invocation
	if due.inputs.Record == "" {
		return nil
	}
	for _, at := range s.scanUndoVariables(l, due.function).usedSlots {
		neverRecorded := at.value.Type() == lua.LTFunction || isSecret(at.value) || s.isLibrary(at.value)
		if at.isVariable && !neverRecorded && !due.restored[at.slotKey] {
			return fmt.Errorf("the function now uses %s, which the original run did not record: revert that edit of the script, and try again", at.path)
		}
	}
	return nil
}

// classifyRestoredText notes for checkAccess how far a recorded string can be trusted. A string that equals old, the
// value that the script has just computed itself, needs no restriction.
func (due *undoInvocation) classifyRestoredText(text string, old lua.LValue) {
	switch {
	case old == lua.LString(text):
	case due.inputs.Trusted:
		due.trustedTexts = append(due.trustedTexts, text)
	case isPlainWord(text):
		due.hasUntrustedWords = true
	default:
		due.hasUntrustedText = true
	}
}

// replayClock returns the recorded clock readings while the preamble runs. Inside the undo function, the clock
// continues from the time of the registration.
func (due *undoInvocation) replayClock(actual float64) float64 {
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

const unverifiedAdvice = "this undo may access only the nodes that recorded it, because the undo contains a string that is not in " +
	"the site. Run pxrun release on the machine that started the run, or pass that run's values with --arg or --var"

// readingCalls change nothing.
var readingCalls = []string{
	"host:query", "host:read", "host:facts", "guest:query", "guest:config", "guest:snapshots", "guest:can_snapshot",
	"http.get", "http.head", "time.sleep", "notify", "report.save",
}

// mayChange reports whether a call that leaves the script may change a host or a server.
func mayChange(name string, args []Value) bool {
	if strings.HasPrefix(name, "cluster:") || len(args) == 0 {
		return false
	}
	options, _ := args[len(args)-1].(map[string]Value)
	return !slices.Contains(readingCalls, name) && options["changes"] != false
}

// checkAccess refuses a call that the run itself could not have made, or that a forged record could lead astray.
func (due *undoInvocation) checkAccess(name string, args []Value) error {
	if strings.HasPrefix(name, "http.") {
		if due.hasUntrustedText {
			return errors.New(unverifiedAdvice)
		}
		if due.hasUntrustedWords {
			address, _ := args[0].(string)
			return checkServer(address, due.trustedTexts)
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
	switch limit := due.inputs.Limit; {
	case due.hasUntrustedText && !slices.Contains(due.inputs.Keepers, host):
		return errors.New(unverifiedAdvice)
	case limit != nil && mayChange(name, args) && !slices.Contains(limit, host):
		return fmt.Errorf("the undo was registered by a run whose --limit excludes %s", host)
	}
	return nil
}
