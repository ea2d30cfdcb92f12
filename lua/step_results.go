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
//   - The exact form is added if the plain form would lose something, as for `return t, t`. It has all results, and gives each
//     table an ID, so that a table that occurs twice is still one table after decoding.
//
// The script gets decoded copies even in the first run. The exception is a table that stands for a guest, a VM or container.
// If the script already has that table, it gets the same table back, so that a lookup such as `seen[guest]` still works.

// stepResults are the encoded results of a step.
type stepResults struct {
	plain Value
	exact string // "" if plain suffices
	// findGuest returns the script's own table for an encoded guest, or nil. Right after encoding, it goes by the table's ID.
	// In a resume the original tables are gone, so it goes by the guest's fields.
	findGuest func(tableID int, fields any) *lua.LTable
}

// encodeStepResults encodes the results of a step. scope is where a runbook records the exact form. It is nil in other scripts.
func (s *session) encodeStepResults(l *lua.LState, scope *replay.Scope, results []lua.LValue) (stepResults, error) {
	for _, v := range results {
		s.resolvePlaceholdersIn(l, v) // In a plan, placeholders stand for the values that only the run will know.
	}
	e := &encoder{s: s}
	if scope != nil {
		e.isSecret = scope.IsSecret
	}
	values, err := e.encodeAll(results)
	if err != nil {
		return stepResults{}, err
	}
	if len(values) == 1 && isPlainJSON(values[0]) {
		if plain, err := s.plainForm(results[0]); err == nil {
			return stepResults{plain: plain}, nil
		}
	}

	encoded := stepResults{exact: storedResults{Values: values}.text(), findGuest: originalTableFinder(e)}
	switch {
	case len(encoded.exact) > maxText:
		return stepResults{}, fmt.Errorf("the result is larger than %s", size(maxText))
	case scope == nil: // the exact form is not recorded, so the plain form is required
		encoded.plain, err = s.plainForm(results[0])
		return encoded, err
	case scope.IsSecret(encoded.exact): // the journal would mask a part of it, such as a number
		return stepResults{}, errStoredSecret
	case e.hasSharedTable: // the plain form would repeat that table, endlessly if the table contains itself
		return encoded, nil
	}
	plain, err := s.plainForm(results[0])
	if err != nil {
		// The exact form suffices, so err is dropped. meter.over is nil unless the script was ended, as by its memory limit.
		return encoded, s.meter.over
	}
	encoded.plain = plain
	return encoded, nil
}

// originalTableFinder returns a findGuest for the tables that e has encoded. Their IDs begin at 1.
func originalTableFinder(e *encoder) func(int, any) *lua.LTable {
	tables := make([]*lua.LTable, len(e.ids))
	for t, id := range e.ids {
		tables[id-1] = t
	}
	return func(id int, _ any) *lua.LTable { return tables[id-1] }
}

// plainForm converts a result to a Go value, and checks that JSON can hold it. It fails for functions, secrets and oversized values.
func (s *session) plainForm(result lua.LValue) (Value, error) {
	goValue, err := s.exactValue(result) // "Exact" only means here that an empty list stays a list.
	if err != nil {
		return goValue, err
	}
	return goValue, writable(goValue)
}

// restoreResults decodes the results of the named step. It raises a Lua error if that fails.
func (s *session) restoreResults(l *lua.LState, name string, encoded stepResults) []lua.LValue {
	if encoded.exact == "" {
		luaValue, err := s.lua(l, encoded.plain)
		s.must(l, err)
		return []lua.LValue{luaValue}
	}
	var stored storedResults
	if json.Unmarshal([]byte(encoded.exact), &stored) != nil {
		s.raise(l, "step", errDamaged)
	}
	d := &decoder{s: s, l: l}
	d.decodeHook = func(object map[string]any, old lua.LValue) (_ lua.LValue, handled bool, err error) {
		if object["guest"] == nil {
			return nil, false, nil
		}
		guest, err := encoded.decodeGuest(d, object, old)
		return guest, true, err
	}
	values, err := d.decodeAll(stored.Values)
	if err != nil {
		s.raise(l, "step", fmt.Errorf("the recorded result of %q cannot be used: %w", name, err))
	}
	return values
}

// decodeGuest returns the script's own table for an encoded guest, or a decoded copy if the script has none.
func (r stepResults) decodeGuest(d *decoder, object map[string]any, old lua.LValue) (*lua.LTable, error) {
	tableID, _ := object["id"].(float64)
	newTable := d.table(tableID)
	ownTable := r.findGuest(int(tableID), object["guest"])
	d.tables[tableID] = cmp.Or(ownTable, newTable) // Later occurrences of the ID get this table too.

	// The new table is filled even if it is not used, because other results may refer to the tables inside it.
	_, err := d.decodeTable(newTable, object, old)
	return d.tables[tableID], err
}
