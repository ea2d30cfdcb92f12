package lua

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// The values that the function of step(name, fn) returns are stored in the journal, so that a resume can return them
// without repeating the step. This file encodes and decodes them.

// stepResults are the two forms in which the results of a step are stored.
type stepResults struct {
	// plain is the first result as ordinary JSON, for the readers of events. exact has all results in the lossless encoding
	// of stored.go, or is "" if plain loses nothing.
	plain Value
	exact string
	// findGuest finds the script's own table for a stored guest, or nil. Guests are not copied, so that they work as keys.
	// A run finds the table by its number in the encoding, and a resume by the guest's stored fields.
	findGuest func(tableID int, fields any) *lua.LTable
}

// encodeStepResults encodes the results of a step. scope is the step's part of the call record, or nil if calls are not
// recorded.
func (s *session) encodeStepResults(l *lua.LState, scope *replay.Scope, results []lua.LValue) (encoded stepResults, err error) {
	for _, v := range results {
		s.resolvePlaceholdersIn(l, v)
	}
	e := &encoder{s: s}
	if scope != nil {
		e.isSecret = scope.IsSecret
	}
	encoded.exact, encoded.plain, err = s.encodeResults(e, scope, results)
	tables := make([]*lua.LTable, len(e.ids))
	for t, id := range e.ids {
		tables[id-1] = t
	}
	encoded.findGuest = func(id int, _ any) *lua.LTable { return tables[id-1] }
	return encoded, err
}

// encodeResults returns the two forms of stepResults. With a scope, the exact form is recorded, so the plain form may
// be left out. Without one, a result that has no plain form is an error.
func (s *session) encodeResults(e *encoder, scope *replay.Scope, results []lua.LValue) (exact string, plain Value, err error) {
	values, err := e.encodeAll(results)
	if err != nil {
		return "", nil, err
	}
	if len(values) == 1 && isPlainJSON(values[0]) {
		if plain, err = s.plainForm(results[0]); err == nil {
			return "", plain, nil
		}
	}
	if exact = (storedResults{Values: values}).text(); len(exact) > maxText {
		return "", nil, fmt.Errorf("the result is larger than %s", size(maxText))
	}
	if scope != nil && scope.IsSecret(exact) { // the journal would mask a part of it, such as a number
		return "", nil, errStoredSecret
	}
	if e.hasSharedTable && scope != nil { // plain JSON would repeat such a table, perhaps without an end
		return exact, nil, nil
	}
	plain, err = s.plainForm(results[0])
	if err != nil && scope != nil { // the exact form suffices, unless the script has exceeded a limit
		limitErr := s.meter.over
		return exact, nil, limitErr
	}
	return exact, plain, err
}

// plainForm converts a result for ordinary JSON. It fails for functions, secrets and oversized values.
func (s *session) plainForm(result lua.LValue) (Value, error) {
	v, err := s.exactValue(result)
	if err != nil {
		return v, err
	}
	return v, writable(v)
}

// restoreResults decodes the results of the named step into new Lua values.
func (s *session) restoreResults(l *lua.LState, name string, encoded stepResults) []lua.LValue {
	if encoded.exact == "" {
		v, err := s.lua(l, encoded.plain)
		s.must(l, err)
		return []lua.LValue{v}
	}
	var stored storedResults
	if json.Unmarshal([]byte(encoded.exact), &stored) != nil {
		s.raise(l, "step", errDamaged)
	}
	d := &decoder{s: s, l: l}
	// The hook replaces each stored guest with the script's own table for it, if there is one.
	d.decodeHook = func(object map[string]any, old lua.LValue) (lua.LValue, bool, error) {
		id, _ := object["id"].(float64)
		if object["guest"] == nil {
			return nil, false, nil
		}
		// d.tables resolves later references to this table number. The stored fields go into a copy, so that the script's own table
		// is not overwritten.
		copied := d.table(id)
		d.tables[id] = cmp.Or(encoded.findGuest(int(id), object["guest"]), copied)
		_, err := d.decodeTable(copied, object, old) // other results may refer to the tables in it
		return d.tables[id], true, err
	}
	values, err := d.decodeAll(stored.Values)
	if err != nil {
		s.raise(l, "step", fmt.Errorf("the recorded result of %q cannot be used: %w", name, err))
	}
	return values
}
