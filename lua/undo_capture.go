package lua

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	lua "github.com/yuin/gopher-lua"
)

// This file records the variables that the function of an undo uses. Code and secrets are not recorded: the script's
// preamble makes them again.

// undoRecord is what a function of undo.define needs from its run.
type undoRecord struct {
	// Function has the local variables from outside the function. Globals has names and values in turn.
	Function any   `json:"function,omitempty"`
	Globals  []any `json:"globals,omitempty"`
	// Lookups are the results of var and hosts, by their arguments.
	Lookups map[string]any `json:"lookups,omitempty"`
	Seed    string         `json:"seed"`
	// Readings are the times that the preamble has read, and Now the script's time at the registration.
	Readings []float64 `json:"readings,omitempty"`
	Now      float64   `json:"now"`
}

// storedFunction has the names and values of a function's upvalues in turn.
type storedFunction struct {
	Upvalues []any `json:"upvalues"`
}

// fromPreamble stands for a value that the preamble makes again.
var fromPreamble = map[string]bool{"preamble": true}

// maxUndoRecord bounds a record, in bytes.
const maxUndoRecord = 256 << 10

// capture is the record of one undo, together with the places that its values come from.
type capture struct {
	s       *session
	l       *lua.LState
	encoder *encoder
	record  undoRecord
	// id is that of the undo, and call its function and values.
	id, name, call string

	// preamble has the values that cannot be recorded by their paths, as they were at the end of the preamble.
	preamble map[string]lua.LValue
	// learns says that the capture only serves to fill preamble.
	learns    bool
	functions map[*lua.LFunction]bool
	globals   []string
	variables []capturedVariable
	tables    []*capturedTable
}

type capturedVariable struct {
	path  string
	was   lua.LValue
	read  func() lua.LValue
	store func(any)
}

type capturedTable struct {
	path   string
	table  *lua.LTable
	stored *storedTable
	fields map[lua.LValue]lua.LValue
}

// notePreamble remembers what the functions of undo.define can reach when the preamble ends.
func (s *session) notePreamble(l *lua.LState) {
	s.undos.preambles = map[string]map[string]lua.LValue{}
	for name := range s.undos.defined {
		c := &capture{preamble: map[string]lua.LValue{}, learns: true}
		_ = s.captureVariables(l, c, name) // the registration reports what is wrong
		s.undos.preambles[name] = c.preamble
	}
}

// captureUndo records what a function needs at the time of its registration.
func (s *session) captureUndo(l *lua.LState, name string) (*capture, error) {
	c := &capture{preamble: s.undos.preambles[name]}
	if err := s.captureVariables(l, c, name); err != nil {
		return nil, fmt.Errorf("the function of %q uses a value that cannot be recorded: %w", name, err)
	}
	c.record.Lookups = s.captureLookups(l)
	c.record.Seed = strconv.FormatUint(s.call.Seed, 10)
	c.record.Readings = s.undos.readings
	c.record.Now = s.undos.lastReading
	if c.record.Now == 0 {
		c.record.Now = float64(s.environment().Now().UnixMilli()) / 1000
	}
	return c, nil
}

func (s *session) captureVariables(l *lua.LState, c *capture, name string) (err error) {
	c.s, c.l, c.name = s, l, name
	c.functions = map[*lua.LFunction]bool{}
	c.encoder = &encoder{s: s, other: c.encodeSpecial, visit: c.noteTable}
	if f := s.undos.defined[name].f; !f.IsG {
		c.record.Function, err = c.encodeFunction("", f)
	}
	if err != nil {
		return err
	}
	return c.encodeGlobals()
}

// encodeGlobals adds the global variables that the functions so far read.
func (c *capture) encodeGlobals() error {
	for len(c.record.Globals)/2 < len(c.globals) {
		i := len(c.record.Globals)
		name := c.globals[i/2]
		c.record.Globals = append(c.record.Globals, name, nil)
		read := func() lua.LValue { return c.s.state.G.Global.RawGetString(name) }
		if err := c.addVariable(name, read, func(stored any) { c.record.Globals[i+1] = stored }); err != nil {
			return err
		}
	}
	return nil
}

func (c *capture) addVariable(path string, read func() lua.LValue, store func(any)) error {
	c.variables = append(c.variables, capturedVariable{path, read(), read, store})
	stored, err := c.encoder.encode(path, read())
	store(stored)
	return err
}

func (c *capture) encodeFunction(path string, f *lua.LFunction) (any, error) {
	c.functions[f] = true
	stored := &storedFunction{Upvalues: []any{}}
	for _, name := range globalsOf(f.Proto) {
		if !slices.Contains(c.globals, name) && !c.s.isLibrary(c.s.state.G.Global.RawGetString(name)) {
			c.globals = append(c.globals, name)
		}
	}
	for i, name := range f.Proto.DbgUpvalues {
		if slices.Contains(hiddenNames, name) {
			continue
		}
		at := len(stored.Upvalues) + 1
		stored.Upvalues = append(stored.Upvalues, name, nil)
		err := c.addVariable(fieldPath(path, lua.LString(name)), f.Upvalues[i].Value, func(v any) { stored.Upvalues[at] = v })
		if err != nil {
			return nil, err
		}
	}
	return stored, nil
}

// isLibrary reports whether a value is one of Lua's or pxrun's functions, or a table of them.
func (s *session) isLibrary(v lua.LValue) bool {
	t, isTable := v.(*lua.LTable)
	if !isTable {
		f, isFunction := v.(*lua.LFunction)
		return isFunction && f.IsG
	}
	functions, others := 0, 0
	t.ForEach(func(_, field lua.LValue) {
		if f, isFunction := field.(*lua.LFunction); isFunction && f.IsG {
			functions++
		} else if field.Type() != lua.LTNumber {
			others++
		}
	})
	return t == s.state.G.Global || t == s.guestMeta || (functions > 0 && others == 0)
}

// encodeSpecial encodes functions, secrets, and texts that look like secrets.
func (c *capture) encodeSpecial(path string, v lua.LValue) (stored any, done bool, err error) {
	if t, isTable := v.(*lua.LTable); isTable && !c.learns {
		c.s.reveal(c.l, t, "")
	}
	text, isText := v.(lua.LString)
	f, isFunction := v.(*lua.LFunction)
	required := isFunction || isSecret(v) || c.s.isLibrary(v) || (isText && c.s.isSecretText(string(text)))
	if !required && (!isText || !looksSecret(path, string(text))) {
		return nil, false, nil
	}
	if c.learns {
		c.preamble[path] = v
	}
	switch {
	case c.preamble[path] == v && isFunction && !f.IsG && !c.functions[f]:
		stored, err = c.encodeFunction(path, f)
		return stored, true, err
	case c.preamble[path] == v:
		return fromPreamble, true, nil
	case required:
		return nil, true, fmt.Errorf("%s is a function or a secret: set it before the script first uses a host or a server", path)
	}
	return nil, false, nil
}

func (s *session) isSecretText(text string) bool {
	keeper, ok := s.environment().Undos.(undoRecorder)
	return secret.InText(text) || (ok && keeper.IsSecret(text))
}

// looksSecret reports whether a text may be a secret, by the name of its variable or as the address of a webhook.
func looksSecret(path, text string) bool {
	if strings.HasSuffix(path, keySuffix) {
		return false
	}
	name := path[strings.LastIndex(path, ".")+1:]
	isURL := strings.Contains(text, "://")
	return secret.ByName(name, text) || strings.EqualFold(name, "authorization") || (isURL && secret.LooksRandom(text))
}

func (c *capture) noteTable(path string, t *lua.LTable, stored *storedTable) {
	if stored.Guest != nil { // its methods update its fields
		return
	}
	captured := &capturedTable{path: path, table: t, stored: stored, fields: map[lua.LValue]lua.LValue{}}
	t.ForEach(func(k, v lua.LValue) { captured.fields[k] = v })
	c.tables = append(c.tables, captured)
}

// follow records what the script has added since: new fields of the tables, and values of variables that were nil. It
// reports whether there were any. A value that was replaced keeps its place in the record.
func (c *capture) follow(l *lua.LState) (added bool, err error) {
	c.l = l
	for i, v := range c.variables {
		if now := v.read(); v.was == lua.LNil && now != lua.LNil && err == nil {
			var stored any
			stored, err = c.encoder.encode(v.path, now)
			v.store(stored)
			c.variables[i].was = now
			added = true
		}
	}
	for _, t := range c.tables {
		for k, v := t.table.Next(lua.LNil); k != lua.LNil && err == nil; k, v = t.table.Next(k) {
			if _, known := t.fields[k]; !known {
				err = c.encoder.addField(t.path, t.stored, k, v)
				t.fields[k] = v
				added = true
			}
		}
	}
	return added, err
}

// replaced names the variables and fields that have another value than the record; at most a few.
func (c *capture) replaced() (paths []string) {
	for _, v := range c.variables {
		if v.read() != v.was {
			paths = append(paths, v.path)
		}
	}
	for _, t := range c.tables {
		for k, v := t.table.Next(lua.LNil); k != lua.LNil; k, v = t.table.Next(k) {
			if was, known := t.fields[k]; known && was != v {
				paths = append(paths, fieldPath(t.path, k))
			}
		}
	}
	return paths[:min(len(paths), 3)]
}

// variablesText identifies the recorded variables; "" if the function uses none.
func (c *capture) variablesText() string {
	if len(c.variables) == 0 {
		return ""
	}
	data, _ := json.Marshal([]any{c.record.Function, c.record.Globals}) //nolint:errchkjson // the encoder has checked the values
	return string(data)
}

func (c *capture) text() (string, error) {
	data, err := json.Marshal(c.record)
	if err == nil && len(data) > maxUndoRecord {
		err = fmt.Errorf("the variables that the function of %q uses take more than %s", c.name, size(maxUndoRecord))
	}
	return string(data), err
}
