package lua

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// findOuterChange searches the source of a Lua step for modifications of outer variables and tables, without running it.
// A metatable can turn any use of a table, such as t.x or #t, into a call that the source does not show. The search follows
// only two kinds of metatable, and any other kind counts as a modification:
//   - plain inheritance, as in setmetatable(object, {__index = defaults});
//   - pxrun's own, which newIndexMetatable makes.

// checkMetatableOf checks the present metatable of a value, if the value is a table from outside the step.
func (c *changeSearch) checkMetatableOf(value any) {
	if t, isOuter := value.(*lua.LTable); isOuter {
		if metatable, ok := t.Metatable.(*lua.LTable); ok {
			c.checkMetatable(metatable)
		}
	}
}

// checkMetatable reports a change unless the search can follow the metatable.
func (c *changeSearch) checkMetatable(metatable any) {
	if c.checkedMetatables[metatable] {
		return
	}
	c.checkedMetatables[metatable] = true
	tables := referents{metatable: true}
	for name := range strings.FieldsSeq("newindex call tostring len eq lt le concat unm add sub mul div mod pow") {
		for method := range c.rawField(tables, "__"+name) {
			if !c.isStringFunction(method) {
				c.reportChange()
			}
		}
	}
	for index := range c.rawField(tables, "__index") {
		if !c.isHarmlessIndex(index) {
			c.reportChange()
		}
	}
}

func (c *changeSearch) isHarmlessIndex(index any) bool {
	switch f := index.(type) {
	case sourceFunction, pairsIterator:
		return false
	case *lua.LFunction:
		return c.session.isOwnIndex(f) || c.isStringFunction(f)
	}
	return true
}

// isStringFunction reports whether a value is a function of the string library, which is harmless as a metamethod.
// Allowing these avoids a false alarm when a script copies fields into a metatable, as in mt[k] = base[k]. The search cannot
// rule out that base is a string, whose fields are the string functions, so each of them seems to be a metamethod of mt.
func (c *changeSearch) isStringFunction(value any) bool {
	f, _ := value.(*lua.LFunction)
	return strings.HasPrefix(c.session.builtinNames[f], "string.")
}

// checkGuestMetatable reports a change if the script has edited the metatable shared by all tables that represent guests
// (VMs and containers). The search treats a guest that the step looks up as a new table, whose fields refer to nothing outside
// the step. An edited metatable could break that assumption.
func (c *changeSearch) checkGuestMetatable() {
	metatable := c.session.guestMeta
	if metatable == nil {
		return
	}
	c.checkMetatable(metatable)
	if !c.session.isOwnIndex(metatable.RawGetString("__index")) {
		c.reportChange()
	}
}

// ownIndexName is the name of pxrun's __index functions in session.builtinNames.
const ownIndexName = "__index"

// newIndexMetatable returns the metatable {__index = index}. index must neither call nor return anything that the script has made.
func (s *session) newIndexMetatable(index lua.LGFunction) *lua.LTable {
	f := s.state.NewFunction(index)
	if isRunbook := s.builtinNames != nil; isRunbook {
		s.builtinNames[f] = ownIndexName
	}
	metatable := s.state.CreateTable(0, 1)
	metatable.RawSetString("__index", f)
	return metatable
}

func (s *session) isOwnIndex(value any) bool {
	f, _ := value.(*lua.LFunction)
	return s.builtinNames[f] == ownIndexName
}
