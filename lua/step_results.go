package lua

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// In `local a, b = step("name", fn)`, the results of fn are stored in the journal, so that a resume can return them without
// repeating the step. This file encodes and decodes them. There are two forms:
//
//   - The plain form is the first result as ordinary JSON, which the readers of events see. It suffices for `return {n = 3}`.
//   - The exact form (stored.go) is added if the plain form would lose something, as for `return t, t`. It has all results,
//     and gives each table an ID, so that a table that occurs twice is still one table after decoding.

// stepResults are the encoded results of a step.
type stepResults struct {
	plain Value
	exact string // "" if plain suffices
	// findGuest returns the table that the script already has for a stored guest, or nil. The run that has encoded the results
	// finds the table by its ID, and a resume by the guest's fields.
	findGuest func(tableID int, fields any) *lua.LTable
}

// encodeStepResults encodes the results of a step. scope is where a runbook records the exact form. It is nil in other scripts.
func (s *session) encodeStepResults(l *lua.LState, scope *replay.Scope, results []lua.LValue) (stepResults, error) {
	for _, v := range results {
		s.resolvePlaceholdersIn(l, v)
	}
	e := &encoder{s: s}
	if scope != nil {
		e.isSecret = scope.IsSecret
	}
	encoded, err := s.encodeNeededForms(e, scope, results)
	tables := make([]*lua.LTable, len(e.ids))
	for t, id := range e.ids {
		tables[id-1] = t
	}
	encoded.findGuest = func(id int, _ any) *lua.LTable { return tables[id-1] }
	return encoded, err
}

// encodeNeededForms returns the plain form alone if that suffices, and otherwise both forms.
func (s *session) encodeNeededForms(e *encoder, scope *replay.Scope, results []lua.LValue) (stepResults, error) {
	values, err := e.encodeAll(results)
	if err != nil {
		return stepResults{}, err
	}
	if len(values) == 1 && isPlainJSON(values[0]) {
		if plain, err := s.plainForm(results[0]); err == nil {
			return stepResults{plain: plain}, nil
		}
	}
	exact := storedResults{Values: values}.text()
	if len(exact) > maxText {
		return stepResults{}, fmt.Errorf("the result is larger than %s", size(maxText))
	}
	if scope == nil { // the exact form is not recorded, so the plain form is required
		plain, err := s.plainForm(results[0])
		return stepResults{plain: plain, exact: exact}, err
	}
	if scope.IsSecret(exact) { // the journal would mask a part of it, such as a number
		return stepResults{}, errStoredSecret
	}
	plain, err := s.optionalPlainForm(e, results[0])
	return stepResults{plain: plain, exact: exact}, err
}

// optionalPlainForm returns nil for a result that has no plain form. It fails only if the script has exceeded a limit.
func (s *session) optionalPlainForm(e *encoder, result lua.LValue) (plain Value, limitErr error) {
	if !e.hasSharedTable { // JSON would repeat a table that occurs twice, endlessly if the table contains itself
		var err error
		if plain, err = s.plainForm(result); err != nil {
			return nil, s.meter.over
		}
	}
	return plain, nil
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
	d.decodeHook = func(object map[string]any, old lua.LValue) (value lua.LValue, handled bool, err error) {
		if object["guest"] == nil {
			return nil, false, nil
		}
		value, err = encoded.restoreGuest(d, object, old)
		return value, true, err
	}
	values, err := d.decodeAll(stored.Values)
	if err != nil {
		s.raise(l, "step", fmt.Errorf("the recorded result of %q cannot be used: %w", name, err))
	}
	return values
}

// restoreGuest prefers the table that the script already has for a guest to a copy, so that `seen[guest]` still finds its entry.
// The copy is decoded in either case, because other results may refer to the tables inside it.
func (r stepResults) restoreGuest(d *decoder, object map[string]any, old lua.LValue) (lua.LValue, error) {
	id, _ := object["id"].(float64)
	copied := d.table(id)
	d.tables[id] = cmp.Or(r.findGuest(int(id), object["guest"]), copied) // later occurrences of the ID get this table too
	_, err := d.decodeTable(copied, object, old)
	return d.tables[id], err
}
