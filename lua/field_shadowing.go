package lua

import "github.com/pxrun/pxrun/internal/base/lazy"

// A script may store its own fields in the table of a guest:
//
//	g.snapshots = g.snapshots or {}
//
// Guests also have a method called snapshots, so this line would find that method instead of nil. guestMetatable therefore
// hides a method if the script assigns its name and never calls it. This file finds those names in the script's text.

// nameUse is a set of flags that say how a script uses a name.
type nameUse uint8

const (
	assignedField nameUse = 1 << iota // x.name = …
	calledMethod                      // x:name(…)
)

// fieldOrMethod matches ".field =", but not ".field ==", or else ":method".
var fieldOrMethod = lazy.Compile(`\.(\w+)\s*=[^=]|:\s*(\w+)`)

// nameUses finds the fields that a script assigns and the methods that it calls.
func nameUses(src []byte) map[string]nameUse {
	uses := map[string]nameUse{}
	for _, match := range fieldOrMethod.FindAllSubmatch(src, -1) {
		field, method := match[1], match[2]
		if field != nil {
			uses[string(field)] |= assignedField
		} else {
			uses[string(method)] |= calledMethod
		}
	}
	return uses
}

// addNameUses merges the name uses of a script, a library or a line of the interactive prompt into the session.
func (s *session) addNameUses(script *Script) {
	if s.uses == nil {
		s.uses = make(map[string]nameUse, len(script.uses))
	}
	for name, use := range script.uses {
		s.uses[name] |= use
	}
}
