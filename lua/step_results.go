package lua

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// In `local a, b = step("name", fn)`, the results of fn are stored in the journal, so that a resume can return them without
// repeating the step. This file encodes and decodes them. There are two forms:
//
//   - The plain form is the first result as ordinary JSON, which the readers of events see. It suffices for `return {n = 3}`.
//   - The exact form is added if the plain form would lose something, as for `return t, t`. It has all results, and gives each
//     table an ID, so that a table that occurs twice is still one table after decoding.
//
// The script gets decoded copies even in the first run. The exception is a table that stands for a guest, a VM or container. If
// the script already has that table, it gets the same table back, so that a lookup such as `seen[guest]` still works. For a
// skipped step, that table is searched among the values that fn can reach.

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

// guestFinder returns a stepResults.findGuest, which looks a recorded guest up among the variables of f. The variables
// are searched once, at the first lookup.
func (s *session) guestFinder(f *lua.LFunction) func(int, any) *lua.LTable {
	var reached map[lua.LValue]bool
	return func(_ int, fields any) *lua.LTable {
		if reached == nil {
			reached = s.reachableFrom(f)
		}
		return s.onlyGuestWithFields(reached, fields)
	}
}

// onlyGuestWithFields returns the guest among the candidates that has these fields, or nil if none or several do.
func (s *session) onlyGuestWithFields(candidates map[lua.LValue]bool, fields any) (found *lua.LTable) {
	want, _ := json.Marshal(fields) //nolint:errchkjson // it was JSON
	for t, g := range s.guests {
		if !candidates[t] {
			continue
		}
		if have, err := json.Marshal(g.Fields()); err != nil || !bytes.Equal(have, want) {
			continue
		}
		if found != nil {
			return nil
		}
		found = t.(*lua.LTable)
	}
	return found
}

// reachableFrom returns the tables and functions that f can reach through upvalues and globals.
func (s *session) reachableFrom(f *lua.LFunction) map[lua.LValue]bool {
	seen := map[lua.LValue]bool{s.state.G.Global: true} // _G would lead to every global, even those that f never reads
	stringMethods := s.state.GetMetaField(lua.LString(""), "__index")
	for queue := []lua.LValue{f, stringMethods}; len(queue) > 0; queue = queue[1:] {
		if seen[queue[0]] {
			continue
		}
		switch v := queue[0].(type) {
		case *lua.LTable:
			seen[v] = true
			queue = append(queue, v.Metatable)
			v.ForEach(func(key, item lua.LValue) { queue = append(queue, key, item) })
		case *lua.LFunction:
			seen[v] = true
			if v.IsG { // implemented in Go
				continue
			}
			for _, upvalue := range v.Upvalues {
				queue = append(queue, upvalue.Value())
			}
			for _, name := range globalsOf(v.Proto) {
				queue = append(queue, s.state.G.Global.RawGetString(name))
			}
		}
	}
	return seen
}

// globalsOf names the global variables that a function, or one inside it, reads.
func globalsOf(p *lua.FunctionProto) (names []string) {
	var uses globalUses
	uses.scanCode(p)
	for _, read := range uses.firstReads {
		names = append(names, read.name)
	}
	return names
}
