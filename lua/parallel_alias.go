package lua

import (
	"cmp"
	"fmt"

	lua "github.com/yuin/gopher-lua"
)

// The items of parallel() run concurrently. A resume replays the attempts of a wait() without their original timing. So if the
// wait's function sets a shared variable, another item may find a different value there than in the first run:
//
//	wait(function() alias = list ... alias = nil ... end) -- one item
//	if alias then table.insert(alias, guest) end          -- another item; a resume could lose this write to list
//
// This file finds such writes in the source, so that the resume can refuse. A changeSearch tracks the values that each expression
// may have (its referents). What a wait assigns to shared state gets the marker setByWait. Modifying or calling that is reported.

// setByWait is a value that a wait has assigned to shared state, or a value inside it.
type setByWait struct{}

// searchedFunction is a key of changeSearch.searchedFunctions. A function is searched separately inside and outside a wait.
type searchedFunction struct {
	function sourceFunction
	inWait   bool
}

// checkWaitAliases returns an error if the replay of f, the function of a parallel(), may lose a write.
func (s *session) checkWaitAliases(f *lua.LFunction, items *lua.LTable) error {
	c := s.newChangeSearch(f)
	c.exhaustive = true
	c.checkedMetatables = referents{}
	c.arguments = listOf(c.outerField(items, unknownKeySlot))
	c.findOuterChange()
	if c.found.waitAliasLine == 0 {
		return nil
	}
	return fmt.Errorf("the run cannot be resumed: an item of parallel may change a variable outside itself in line %d, "+
		"through a shared value that the function of a wait sets. pxrun cannot replay that. "+
		"Check what the run has left unfinished, such as stopped guests, and start a new run", c.found.waitAliasLine)
}

func (c *changeSearch) reportWaitAlias() {
	c.found.waitAliasLine = cmp.Or(c.found.waitAliasLine, c.line)
}

// markIfInWait takes values that are assigned to shared state, and adds setByWait if the assignment is inside a wait.
func (c *changeSearch) markIfInWait(values referents) referents {
	if c.waitDepth == 0 {
		return values
	}
	return unionOf(values, referents{setByWait{}: true})
}

// isSharedField reports whether other items may depend on the assignment table[name] = value. A field that can differ for each item,
// such as item.result or results[i] (unknownKeySlot), counts only if value may be an outer table: one that existed before parallel().
func isSharedField(tables referents, name string, values referents) bool {
	sameForAllItems := countOuterTables(tables) == 1 && name != unknownKeySlot && name != keysSlot
	return sameForAllItems || countOuterTables(values) > 0
}

func countOuterTables(values referents) (n int) {
	for value := range values {
		if _, isOuter := value.(*lua.LTable); isOuter {
			n++
		}
	}
	return n
}
