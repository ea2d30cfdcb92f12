package lua

import (
	"cmp"
	"fmt"

	lua "github.com/yuin/gopher-lua"
)

// A resume replays the attempts of a wait(), but not in step with the other items of parallel(). So if the function of
// a wait sets a shared variable, another item may find a different table there than in the first run:
//
//	wait(function() current = stopped ... current = nil ... end) -- one item
//	if current then table.insert(current, guest) end             -- another item, whose write a resume would lose
//
// This file finds such writes with findOuterChange, so that the resume can refuse. Everything that a wait assigns to shared
// state gets the additional referent setByWait. The search then looks for a modification or a call of that referent.

// setByWait is a value that a wait has assigned to shared state, or a value inside it.
type setByWait struct{}

// searchedFunction marks a function in changeSearch.searchedFunctions. A function is searched both inside and outside a wait.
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

// markIfInWait must be called with the values that are assigned to shared state.
func (c *changeSearch) markIfInWait(values referents) referents {
	if c.waitDepth == 0 {
		return values
	}
	return unionOf(values, referents{setByWait{}: true})
}

// isSharedField reports whether other items may depend on the assignment table[name] = value. A field that can differ for each
// item, such as results[i] or item.result, counts only if it becomes an alias of an existing table.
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
